#!/usr/bin/env python3
"""Compares the cost of a request with a known JWT to that of one with a static token, on one node.

    cargo build --profile dist
    python3 benches/tokens.py target/dist/crane [time] [instructions]

The tokens take many short turns, and each has one connection with one request at a time. `time` is the processor time
of the node, with its share of the kernel. `instructions` are counted by valgrind's callgrind, without the kernel. Each
line of JSON has the cost with the static token, and for each other token the median of the turns' ratios to it. The
second static token shows the noise. The JWTs are signed with RS256 by `openssl`, and the node has seen them before.
"""

import argparse
import base64
import http.client
import json
import re
import secrets
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

from instructions import Profiled, start
from quick import scaled  # pyright: ignore[reportUnknownVariableType]

# The turns of each token, and the requests of a turn: a multiple of the 64 runs that the checkpointer takes at a time.
SIZES = {"time": (50, 256), "instructions": (3, 256)}
# A token of a provider has about 1 KB. Each group, named as Entra names them, adds 52 bytes.
GROUPS = {"jwt": 5, "jwt_with_50_groups": 50}
RUN = json.dumps({"plan": {"steps": [{"id": "a", "tool": "echo", "input": {"n": 1}}]}}).encode()


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def output(*command: str | Path, given: bytes = b"") -> bytes:
    return subprocess.run(command, input=given, capture_output=True, check=True).stdout


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: Any) -> None:
        pass


@contextmanager
def issuer(key: Path) -> Generator[str]:
    """Makes a key, serves its public part, and yields the URL."""
    key.write_bytes(output("openssl", "genrsa", "2048"))
    modulus = bytes.fromhex(output("openssl", "rsa", "-in", key, "-noout", "-modulus").decode().split("=")[1])
    served = key.with_name("served")
    (served / ".well-known").mkdir(parents=True)
    (served / "keys").write_text(json.dumps({"keys": [{"kty": "RSA", "kid": "1", "n": encode(modulus), "e": "AQAB"}]}))
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=served)) as server:
        url = f"http://127.0.0.1:{server.server_port}"
        (served / ".well-known/openid-configuration").write_text(json.dumps({"issuer": url, "jwks_uri": f"{url}/keys"}))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield url
        server.shutdown()


def jwt(url: str, key: Path, groups: int) -> str:
    now = int(time.time())
    claims = {
        "iss": url,
        "aud": "crane",
        "sub": secrets.token_hex(18),
        "iat": now,
        "exp": now + 86_400,
        "nonce": secrets.token_hex(16),
        "email": "ada@example.com",
        "groups": ["finance", *(secrets.token_hex(18) for _ in range(groups - 1))],
    }
    signed = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    return f"{signed}.{encode(output('openssl', 'dgst', '-sha256', '-sign', key, given=signed.encode()))}"


def configure(program: str, url: str, key: Path, config: Path) -> dict[str, str]:
    """Writes the configuration, and returns the tokens by their names."""
    tokens = {name: secrets.token_hex(24) for name in ("static", "second_static")}
    lines = [f'api.issuers.company = {{ url = "{url}", audience = "crane", roles.submit = ["finance"] }}']
    for name, token in tokens.items():
        digest = re.findall(r"blake3:\w+", output(program, "config", "token", "--stdin", given=token.encode()).decode())
        lines.append(f'api.tokens.{name} = {{ hash = "{digest[0]}", role = "submit", groups = ["finance"] }}')
    config.write_text("\n".join(lines))
    return tokens | {name: jwt(url, key, groups) for name, groups in GROUPS.items()}


def send(node: Profiled, token: str, path: str, body: bytes | None, times: int) -> Any:
    """Returns the last answer."""
    connection = http.client.HTTPConnection(node.url.removeprefix("http://"), timeout=120)
    headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
    content = b""
    for _ in range(times):
        connection.request("POST" if body else "GET", f"/api/v1{path}", body, headers)
        response = connection.getresponse()
        content = response.read()
        if response.status >= http.client.MULTIPLE_CHOICES:
            raise SystemExit(f"{path} has answered {response.status}: {content.decode()}")
    connection.close()
    return json.loads(content)


def microseconds(node: Profiled, work: Callable[[], object]) -> float:
    # Linux gives each process a clock of its processor time, with this id.
    clock = (~node.pid << 3) | 2
    before = time.clock_gettime_ns(clock)
    work()
    return (time.clock_gettime_ns(clock) - before) / 1_000


def instructions(node: Profiled, work: Callable[[], object]) -> float:
    node.control("--zero")
    work()
    return node.dump("tokens")


def compare(node: Profiled, tokens: dict[str, str], figure: str) -> None:
    turns, requests = (scaled(size) for size in SIZES[figure])
    cost_of, unit = (microseconds, "microseconds") if figure == "time" else (instructions, "instructions")
    submit = ("/runs?wait=60s", RUN)
    run = send(node, tokens["static"], *submit, 1)["run_id"]
    for request, (path, body) in {"read a run": (f"/runs/{run}", None), "run a step": submit}.items():
        costs: dict[str, list[float]] = {name: [] for name in tokens}
        for token in tokens.values():
            send(node, token, path, body, scaled(16))
        for turn in range(turns):
            for name in reversed(tokens) if turn % 2 else tokens:
                costs[name].append(cost_of(node, partial(send, node, tokens[name], path, body, requests)) / requests)
        static = costs.pop("static")
        ratios = {
            name: round(statistics.median(own / base for own, base in zip(cost, static, strict=True)), 3)
            for name, cost in costs.items()
        }
        print(json.dumps({"request": request, unit: round(statistics.median(static), 1), **ratios}), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description="Compares the cost of a known JWT to that of a static token.")
    parser.add_argument("program", help="the crane to measure")
    parser.add_argument("figures", nargs="*", metavar="FIGURE", help="time or instructions; by default both")
    arguments = parser.parse_args()
    if unknown := set(arguments.figures) - set(SIZES):
        parser.error(f"there is no figure {unknown.pop()}; use time or instructions")
    for figure in arguments.figures or SIZES:
        with tempfile.TemporaryDirectory() as name, issuer(key := Path(name, "key.pem")) as url:
            config, program = Path(name, "crane.toml"), arguments.program
            tokens = configure(program, url, key, config)
            print(json.dumps({"bytes": {name: len(token) for name, token in tokens.items()}}), flush=True)
            with start(program, program, Path(name), "--config", str(config), counting=figure != "time") as node:
                compare(node, tokens, figure)


if __name__ == "__main__":
    main()
