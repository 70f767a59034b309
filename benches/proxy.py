#!/usr/bin/env python3
"""What the model proxy adds to the time until the first byte of a streamed answer.

    cargo build --profile dist
    python3 benches/proxy.py target/dist/crane [--dir DIR]

A workflow takes turns in asking a provider directly, syncing the disk, and asking through the proxy. The provider
responds at once. It needs pydantic and Linux. One line of JSON a figure. Nothing else should run meanwhile.
"""

import argparse
import http.client
import json
import math
import os
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from statistics import median
from urllib.parse import urlsplit

from quick import scaled  # pyright: ignore[reportUnknownVariableType]

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "sdks/python/src"))
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "tests"))
import crane
from kit import Model, Reply, Request, Response, Usage
from kit.model import EVENT_STREAM
from kit.wires import chat_stream

REQUESTS = math.ceil(500 * float(scaled(1.0)))  # pyright: ignore[reportUnknownArgumentType]
PAGE = 4096
FIRST, *REST = chat_stream(Reply(["Hello", "!"], usage=Usage(10, 1)))
worker = crane.Worker()


def greet(_: Request) -> Response:
    def frames() -> Iterator[bytes]:
        yield FIRST
        # Like a real answer, this one does not end before its beginning has reached the client.
        time.sleep(0.003)
        yield b"".join(REST)

    return Response(200, frames(), {**EVENT_STREAM, "content-length": str(sum(map(len, [FIRST, *REST])))})


def asker(base_url: str) -> Callable[[str], float]:
    """Returns a function that sends a prompt over one connection, and returns the seconds until the first byte."""
    url = urlsplit(base_url)
    connection = http.client.HTTPConnection(url.netloc)

    def ask(prompt: str) -> float:
        body = json.dumps({"model": "fake", "stream": True, "messages": [{"role": "user", "content": prompt}]}).encode()
        began = time.perf_counter()
        connection.request("POST", f"{url.path}/chat/completions", body, {"content-type": "application/json"})
        response = connection.getresponse()
        answer = response.read(1)
        seconds = time.perf_counter() - began
        answer += response.read()
        if not (answer.startswith(FIRST) and answer.endswith(REST[-1])):
            raise RuntimeError(f"unexpected answer {answer!r}")
        return seconds

    return ask


def sync(file: int, page: int) -> float:
    began = time.perf_counter()
    os.pwrite(file, b"x" * PAGE, page * PAGE)
    os.fdatasync(file)
    return time.perf_counter() - began


@worker.workflow
def measure(provider: str, prompt_bytes: int) -> list[float]:
    """The median milliseconds of a direct request, a sync, and a request through the proxy."""
    direct, proxied = asker(provider), asker(crane.model_url("openai"))
    with tempfile.TemporaryFile(buffering=0) as file:
        file.write(bytes(PAGE * REQUESTS))
        os.fsync(file.fileno())
        prompts = (str(n).ljust(prompt_bytes, "x") for n in range(REQUESTS))
        turns = [(direct(prompt), sync(file.fileno(), n), proxied(prompt)) for n, prompt in enumerate(prompts)]
    return [1000 * median(times) for times in zip(*turns, strict=True)]


def provide() -> None:
    with Model(greet, for_load=True) as model:
        print(f"{model.url}/v1", flush=True)
        signal.pause()


def report(provider: str) -> None:
    config = f'[models.fake]\nwire = "openai"\nmodel = "fake"\nurl = "{provider}"\n'
    with crane.testing.server(worker, config=config):
        for prompt_bytes in (100, 8_000):
            direct, synced, proxied = measure.run(provider, prompt_bytes)
            times = {"direct": direct, "sync": synced, "proxied": proxied, "added": proxied - direct - synced}
            print(
                json.dumps({"prompt_bytes": prompt_bytes} | {f"{name}_ms": round(ms, 2) for name, ms in times.items()})
            )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--dir")
    arguments = parser.parse_args()
    os.environ["CRANE_BIN"] = os.path.abspath(arguments.program)
    tempfile.tempdir = arguments.dir
    with subprocess.Popen([sys.executable, __file__, "--provider"], stdout=subprocess.PIPE, text=True) as provider:
        try:
            assert provider.stdout
            report(provider.stdout.readline().strip())
        finally:
            provider.kill()


if __name__ == "__main__":
    if sys.argv[1:] == ["--provider"]:
        provide()
    else:
        main()
