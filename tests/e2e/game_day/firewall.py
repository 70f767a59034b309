"""Drops packets on loopback without a word. A process's group id stands for its machine."""

import subprocess
from collections.abc import Generator, Iterable
from contextlib import AbstractContextManager, contextmanager

from kit import tool


@contextmanager
def machine(number: int) -> Generator[list[str]]:
    """Yields the words that run a command on a machine, whose connections are marked with its number."""
    opened = "OUTPUT -m conntrack --ctstate NEW -m owner"
    with _rules(
        f"{opened} --gid-owner {number} -j CONNMARK --set-mark {number}",
        # Linux remembers a dropped attempt, whose port and mark another process may get.
        f"{opened} ! --gid-owner {number} -m connmark --mark {number} -j CONNMARK --set-mark 0",
    ):
        yield [tool("setpriv", "util-linux"), f"--regid={number}", "--clear-groups"]


def blocked(ports: Iterable[int], source: int | None = None) -> AbstractContextManager[None]:
    """Drops both directions of old and new connections to these ports, from one machine or from all."""
    origin = f"-m connmark --mark {source}" if source else ""
    matches = (f"-p {protocol} -m multiport --ports {port}" for port in ports for protocol in ("tcp", "udp"))
    return _rules(*(f"INPUT {match} {origin} -j DROP" for match in matches))


@contextmanager
def _rules(*rules: str) -> Generator[None]:
    def apply(verb: str) -> None:
        lines = ["*filter", *(f"{verb} {rule}" for rule in rules), "COMMIT", ""]
        subprocess.run([tool("iptables-restore", "iptables"), "-n"], input="\n".join(lines), text=True, check=True)

    links = subprocess.check_output([tool("ip", "iproute2"), "-o", "link", "show", "up"]).splitlines()
    assert len(links) == 1, "the game day changes the firewall; give it a network of its own with .ci/e2e"
    apply("-A")
    try:
        yield
    finally:
        apply("-D")
