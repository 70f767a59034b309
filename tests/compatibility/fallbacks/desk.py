"""The workflows of tests/stores/fallbacks.tar.gz. Do not edit them: the waiting runs replay this."""

import crane
import httpx


def ask(model: str) -> str:
    request = {"model": model, "messages": [{"role": "user", "content": "Hello"}]}
    response = httpx.post(f"{crane.model_url('openai')}/chat/completions", json=request, timeout=60)
    return str(response.raise_for_status().json()["choices"][0]["message"]["content"])


@crane.workflow
def fall_back(ctx: crane.sync.Flow) -> str:
    try:
        answer = ask("first")
    except httpx.HTTPStatusError as error:
        answer = f"{ask('second')} after {error.response.status_code}: {error.response.json()['error']['message']}"
    ctx.approve("Send the answer?")
    return answer


@crane.workflow(outage="7d")
def wait_out() -> str:
    return ask("first")


crane.serve()
