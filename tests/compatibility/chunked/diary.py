"""The workflow of tests/stores/chunked.tar.gz. Do not edit it: the waiting runs replay this."""

import hashlib
import json
import urllib.request

import crane

worker = crane.Worker()


def pages(book: str, count: int) -> list[str]:
    return [hashlib.shake_128(f"{book} {number}".encode()).hexdigest(250) for number in range(count)]


@crane.step
def extend(book: str, written: list[str]) -> list[str]:
    return pages(book, len(written) + 20)


@worker.workflow(thread={"key": "${input.book}"})
def diary(ctx: crane.sync.Flow, book: str, waits: bool = False) -> int:
    """Fails unless its state and its record are whole. A turn that waits asks a model first."""
    written = ctx.state([])
    longer = extend(book, written)
    if waits:
        body = json.dumps({"model": "m", "messages": [{"role": "user", "content": page} for page in longer]}).encode()
        url = f"{crane.model_url('openai')}/chat/completions"
        with urllib.request.urlopen(urllib.request.Request(url, body, {"content-type": "application/json"})) as answer:
            assert json.load(answer)["choices"][0]["message"]["content"] == "Recorded"
        ctx.signal("go")
    assert (written, longer) == (pages(book, len(written)), pages(book, len(written) + 20))
    ctx.set_state(longer)
    return len(longer)


worker.run()
