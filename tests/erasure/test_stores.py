"""Nothing of an erased tenant stays in any store, and all of another tenant does."""

import subprocess
from contextlib import ExitStack, closing
from pathlib import Path

from compare.postgres import database
from customers import SETTINGS, Customer, echo, erase_tenant, scrub_and_restart, send
from nodes import PORTS, Node, cluster, eventually


def erase_one_of_two(nodes: list[Node]) -> tuple[Customer, Customer]:
    gone, kept = Customer("acme", "private-4f1c").fill(nodes[0]), Customer("zenith", "private-9b3e").fill(nodes[0])
    assert gone.is_shown_by(nodes[-1])
    result = erase_tenant(nodes[-1], "acme")
    assert (result["stopped"], result["files"]) == (1, 2), result
    for node in nodes:
        assert not gone.is_shown_by(node) and kept.is_shown_by(node)
    assert send(nodes[0], "acme", echo(gone.marker), key="first").status == 410
    return gone, kept


def test_embedded(tmp_path: Path) -> None:
    with closing(Node(tmp_path, SETTINGS)) as node:
        gone, kept = erase_one_of_two([node.ready()])
        scrub_and_restart(node, gone.marker, kept.marker)
        assert not gone.is_shown_by(node) and kept.is_shown_by(node)
        assert send(node, "acme", echo(1), key="first").status == 410


def test_replicated(tmp_path: Path) -> None:
    with cluster(tmp_path, SETTINGS) as nodes:
        gone, kept = erase_one_of_two(nodes)
        for node in nodes:
            scrub_and_restart(node, gone.marker, kept.marker)
        for node in nodes:
            assert not gone.is_shown_by(node) and kept.is_shown_by(node)
        eventually(lambda: send(nodes[0], "acme", echo(1), key="first").status == 410)


def test_postgresql(tmp_path: Path) -> None:
    addresses = [f"127.0.0.1:{next(PORTS)}" for _ in range(2)]
    with database() as url, ExitStack() as stack:
        nodes = []
        for number, address in enumerate(addresses):
            own = {
                "CRANE__STORE__URL": url,
                "CRANE__NODE__NAME": f"node{number}",
                "CRANE__CLUSTER__LISTEN": address,
                "CRANE__CLUSTER__SEEDS": ",".join(addresses),
            }
            nodes.append(stack.enter_context(closing(Node(tmp_path / f"node{number}", SETTINGS, own))).ready())
        gone, kept = erase_one_of_two(nodes)
        dump = subprocess.check_output(["pg_dump", url], text=True)
        # Events, payloads and files are dumped in hexadecimal.
        for form in (str, lambda marker: marker.encode().hex()):
            assert form(kept.marker) in dump and form(gone.marker) not in dump
