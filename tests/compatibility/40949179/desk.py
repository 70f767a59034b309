"""The worker of the workflows in tests/stores/40949179.tar.gz. Its calls must stay those that the runs have recorded.

Each step prints its name when it runs.
"""

import json
from urllib.request import Request, urlopen

import crane

worker = crane.Worker()


@crane.step(idempotent=False)
def read(letter: crane.File) -> str:
    print("ran read", flush=True)
    return letter.read().decode()


@crane.step
def send(text: str, day: str) -> str:
    print("ran send", flush=True)
    return f"{text} on {day}"


def draft_reply(text: str) -> str:
    """Asks a model through the node's proxy, which records the call."""
    body = json.dumps({"model": "fast", "messages": [{"role": "user", "content": text}]})
    url = f"{crane.model_url('openai')}/chat/completions"
    with urlopen(Request(url, body.encode(), {"content-type": "application/json"})) as response:
        return json.load(response)["choices"][0]["message"]["content"]


@worker.workflow(budget={"usd": 1})
def desk(ctx: crane.sync.Flow, letter: crane.File) -> dict[str, str]:
    ticket = str(ctx.uuid())
    reply = draft_reply(read(letter))
    day = ctx.ask("Which day?", str)
    return {"ticket": ticket, "sent": send(reply, day), "letter": letter.name}


if __name__ == "__main__":
    worker.run()
