"""A worker whose guardrail hangs up on a streaming answer."""

import os

import crane
import httpx

MODEL = os.environ["MODEL_URL"]

crane.instrument()


@crane.workflow(thread={"key": "${input.chat}"})
async def aborting(chat: str, customer: str, text: str) -> str:
    url = f"{MODEL}/v1/chat/completions"
    body = {"model": "m", "messages": [{"role": "user", "content": text}], "stream": True}
    async with httpx.AsyncClient(timeout=None) as client, client.stream("POST", url, json=body) as response:
        await anext(response.aiter_lines())
    print("hung up on", text, flush=True)
    raise crane.Permanent("HIDDEN-verdict")


if __name__ == "__main__":
    crane.configure(grace=0)
    crane.serve()
