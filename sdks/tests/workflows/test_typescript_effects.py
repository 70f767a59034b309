"""Calls in doubt where a test of Node cannot reach: after a kill, and on a terminal. The script is cases/claims.ts."""

import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from workflows.sites import command
from workflows.test_embedded import Folder


@pytest.fixture
def folder(tmp_path: Path) -> Iterator[Folder]:
    with ExitStack() as stack:
        folder = Folder("typescript", tmp_path, stack)
        folder.script = command("typescript", "claims")
        yield folder


def test_next_process_looks_up_payment_of_killed_one(folder: Folder):
    folder.run("killed").rest(-signal.SIGKILL)
    assert "result: found killed" in folder.run("killed").rest()
    assert len(folder.charges()) == 1


def test_terminal_shows_values_and_settles(folder: Folder):
    script, terminal = folder.run_on_terminal("asked")
    for decision in ("repeat", 'assume "r-7"'):
        terminal.read_until("Pay it?")
        terminal.read_until("cents: 700")
        terminal.answer("if you like: ", "y")
        terminal.read_until("reference: ")
        terminal.read_until(folder.charges()[-1])
        terminal.read_until("no answer about 700 cents")
        for line in ("y", "assume", "assume r-7", decision):
            terminal.answer("fail or look: ", line)
    terminal.read_until("result: r-7")
    assert (script.wait(), len(set(folder.charges()))) == (0, 2)


@pytest.mark.older
@pytest.mark.parametrize("claim", ["lost", "asked"])
def test_earlier_node_makes_no_call_without_its_options(folder: Folder, claim: str):
    output = folder.run(claim, CRANE_BIN=os.environ["CRANE_168B84C5_BIN"]).rest(1)
    assert "but the node is of an earlier release" in output
    assert not (folder.path / "charges").exists()
