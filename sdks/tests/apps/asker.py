"""A user's script, which asks a model one question through the proxy of its embedded node."""

import httpx

import crane

worker = crane.Worker()


@worker.workflow(name="ask")
def ask(ctx: crane.sync.Flow) -> str:
    request = {"model": "m", "stream": True, "messages": [{"role": "user", "content": "Why?"}]}
    return httpx.post(f"{crane.model_url('openai')}/chat/completions", json=request, timeout=60, trust_env=False).text


if __name__ == "__main__":
    print(ask.run())
