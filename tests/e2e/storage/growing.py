"""A worker whose values grow: three kinds of chat, and loops that pass their history to a step."""

import json
import random
import urllib.request

import crane

Messages = list[dict[str, str]]
worker = crane.Worker()


def prose(seed: object, size: int) -> str:
    """A text that is the same for the same seed."""
    return random.Random(str(seed)).randbytes(size // 2).hex()


@worker.workflow(thread={"key": "${input.key}"})
async def state(ctx: crane.Flow, key: str, text: str) -> str:
    reply = prose(text, len(text))
    ctx.set_state([*ctx.state(Messages()), {"role": "user", "content": text}, {"role": "assistant", "content": reply}])
    return reply


@worker.workflow(thread={"key": "${input.key}"})
async def assistant(ctx: crane.Flow, key: str, text: str) -> str:
    return await ctx.agent("reply", model="m", prompt=text, continue_=ctx.thread)


@worker.workflow(thread={"key": "${input.key}"})
def proxy(ctx: crane.sync.Flow, key: str, text: str) -> str:
    past = [*ctx.state(Messages()), {"role": "user", "content": text}]
    url, body = f"{crane.model_url('openai')}/chat/completions", json.dumps({"model": "m", "messages": past}).encode()
    with urllib.request.urlopen(urllib.request.Request(url, body, {"content-type": "application/json"})) as response:
        reply = json.load(response)["choices"][0]["message"]["content"]
    ctx.set_state([*past, {"role": "assistant", "content": reply}])
    return reply


@crane.step
async def look(history: list[str], size: int) -> str:
    return prose(history[-1], size)


@worker.workflow
async def loop(key: str, turns: int, size: int) -> None:
    history = [key]
    for _ in range(turns):
        history.append(await look(history, size))


@worker.workflow(thread={"key": "${input.key}"})
async def notes(ctx: crane.Flow, key: str, text: str, aside: str = "") -> None:
    """Adds `text` to the state. `aside` gets only into the arguments of steps, often enough to become chunks."""
    history = [*ctx.state(list[str]()), text]
    for size in (2, 4, 6) if aside else (2,):
        await look([*history, aside], size)
    ctx.set_state(history)


if __name__ == "__main__":
    worker.run()
