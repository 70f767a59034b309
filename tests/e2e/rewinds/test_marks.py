"""What marks the store of a single node, and the commands that show and clear the mark."""

import json
import os
import pty
import select
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import pytest
from kit import PATIENCE, Node, Postgres, eventually, program
from marking import DATA, extents, locks_out_older, lose_data, offline, open_payment, proceed
from tiers import longer

# The commands of the manual of 168b84c5.
RELEASED_SCRIPT = """
crane store backup monday
crane check --data monday | grep 'nothing is wrong'
mv crane-data crane-data.old
crane store restore monday --data crane-data | grep '^backup restored to'
crane check --data crane-data | grep 'nothing is wrong'
"""


class Backup(NamedTuple):
    path: Path
    plain: str
    reconciled: str


@pytest.fixture(scope="module")
def backup() -> Iterator[Backup]:
    """A backup with two open payments."""
    with Node() as source:
        runs = open_payment(source), open_payment(source, "wire", reconcile="ask")
        source.crane("store", "backup", "saved")
        source.kill()
        yield Backup(source.folder / "saved", *runs)


@pytest.fixture
def node() -> Iterator[Node]:
    with closing(Node(start=False)) as stopped:
        yield stopped


def start_and_proceed(node: Node, backup: Backup) -> list[str]:
    node.start().ready()
    return [proceed(node, backup.plain), proceed(node, backup.reconciled, "wire")]


@pytest.mark.parametrize(
    ("flags", "marks", "payments", "verdict"),
    [
        (["--rewound"], ["certain"], ["asks", "asks"], "the store is rewound"),
        ([], ["possible"], ["pays", "asks"], "the store may be rewound"),
        (["--nothing-lost"], [], ["pays", "pays"], "nothing is wrong\n"),
    ],
)
def test_a_restore_marks_as_it_is_told(
    node: Node, backup: Backup, flags: list[str], marks: list[str], payments: list[str], verdict: str
) -> None:
    offline(node, "store", "restore", backup.path, *flags)
    assert locks_out_older(node) == (marks == ["certain"])
    assert verdict in offline(node, "check")
    assert start_and_proceed(node, backup) == payments
    assert verdict in node.crane("check").stdout
    node.kill()
    assert verdict in offline(node, "check")
    assert extents(node.start().ready()) == marks


@pytest.mark.parametrize(("answer", "is_marked"), [("n\n", True), ("y\n", False), *longer(("\x04", True))])
def test_a_restore_asks_on_a_terminal(node: Node, backup: Backup, answer: str, *, is_marked: bool) -> None:
    ours, theirs = pty.openpty()
    command = [program(), "store", "restore", backup.path]
    process = subprocess.Popen(command, cwd=node.folder, stdin=theirs, stdout=subprocess.DEVNULL, stderr=theirs)
    os.close(theirs)
    try:
        shown = b""
        while b"y or n" not in shown:
            assert select.select([ours], [], [], PATIENCE)[0], shown
            shown += os.read(ours, 4096)
        assert not (node.folder / DATA).exists()
        os.write(ours, answer.encode())
        assert process.wait(PATIENCE) == 0
    finally:
        process.kill()
        os.close(ours)
    assert ("rewound" in offline(node, "check"), locks_out_older(node)) == (is_marked, is_marked)


def test_a_released_script_backs_up_restores_and_continues(node: Node) -> None:
    run = open_payment(node.start().ready())
    node.stop()
    script = f'crane() {{ "$CRANE_BIN" "$@"; }}{RELEASED_SCRIPT}'
    shell = ["bash", "-eo", "pipefail", "-c", script]
    subprocess.run(shell, cwd=node.folder, stdin=subprocess.DEVNULL, check=True, timeout=PATIENCE)
    node.start().ready().crane("health")
    assert proceed(node, run) == "pays"
    node.until(run, "completed")


def test_a_copied_backup_does_not_escape(node: Node, backup: Backup) -> None:
    shutil.copytree(backup.path, node.folder / DATA)
    assert start_and_proceed(node, backup) == ["pays", "asks"]
    assert extents(node) == ["possible"]


@pytest.mark.long
def test_a_restore_that_was_killed_before_its_end_has_its_mark(node: Node, backup: Backup) -> None:
    offline(node, "store", "restore", backup.path, "--rewound")
    (node.folder / DATA / "FORMAT").unlink()
    assert start_and_proceed(node, backup) == ["asks", "asks"]
    assert locks_out_older(node)


@pytest.mark.parametrize("source", ["second", *longer("first")])
def test_a_mark_travels_with_a_backup(node: Node, backup: Backup, source: str) -> None:
    offline(node, "store", "restore", backup.path, "--data", "first", "--rewound")
    if source == "second":
        offline(node, "store", "backup", "second", "--data", "first")
    offline(node, "store", "restore", source, "--nothing-lost")
    assert [locks_out_older(node, source), locks_out_older(node)] == [True, True]
    assert start_and_proceed(node, backup) == ["asks", "asks"]
    assert extents(node) == ["certain"]


@pytest.mark.parametrize("end", ["kill", *longer("stop")])
def test_accepted_corruption_marks_only_if_it_drops_records(end: str) -> None:
    with Node(settings="store.accept_corruption = true") as node:
        run = open_payment(node)
        node.restart()
        assert extents(node) == []
        node.api("PUT", "/tools/damaged_here", {})
        node.api("PUT", "/tools/behind", {})
        getattr(node, end)()
        segment = min((node.folder / DATA / "journal").glob("*.segment"))
        segment.write_bytes(segment.read_bytes().replace(b"damaged_here", b"DAMAGED_HERE"))
        node.start().ready().restart()
        assert (extents(node), proceed(node, run), locks_out_older(node)) == (["certain"], "asks", True)


@pytest.mark.parametrize(("is_noticed", "payment"), longer((True, "asks"), (False, "pays")))
def test_a_payment_in_dropped_records_is_repeated_only_without_the_mark(payment: str, *, is_noticed: bool) -> None:
    """The negative control loses the same records by a cut, which looks like a write that a crash has torn."""
    with Node(settings="store.accept_corruption = true") as node:
        run = open_payment(node)
        node.api("PUT", "/tools/damaged_here", {})
        assert proceed(node, run) == "pays"
        node.until(run, "completed")
        node.kill()
        segment = min((node.folder / DATA / "journal").glob("*.segment"))
        before, name, behind = segment.read_bytes().partition(b"damaged_here")
        segment.write_bytes(before + name.upper() + behind if is_noticed else before)
        node.start().ready()
        assert (bool(extents(node)), proceed(node, run)) == (is_noticed, payment)


def test_the_list_shows_that_an_undo_waits(node: Node) -> None:
    steps = [
        {"id": "book", "tool": "echo", "undo": {"tool": "echo"}},
        {"id": "go", "wait": {"signal": "go"}},
        {"id": "fail", "tool": "fail", "depends_on": ["book", "go"], "retry": {"max_attempts": 1}},
    ]
    run = node.start().ready().api("POST", "/runs", {"plan": {"steps": steps}})["run_id"]
    node.kill()
    offline(node, "store", "rewound")
    node.start().ready().api("POST", f"/runs/{run}/signals/go", {})
    eventually(lambda: "undo: until the rewind is cleared" in node.crane("store", "rewound", "--list").stdout)


def test_the_command_marks_lists_and_clears(node: Node, backup: Backup) -> None:
    assert "does not exist" in offline(node, "store", "rewound", code=1)
    offline(node, "store", "restore", backup.path, "--rewound", "--nothing-lost", code=2)
    offline(node, "store", "restore", backup.path, "--nothing-lost")
    node.start().ready()
    assert "stop that node" in offline(node, "store", "rewound", code=1)
    assert "stop all nodes" in node.crane("store", "rewound", code=2).stderr
    for flag in ["--list", "--clear"]:
        assert "shows no rewind" in node.crane("store", "rewound", flag).stdout
    node.kill()

    offline(node, "store", "rewound")
    assert locks_out_older(node)
    listed = offline(node, "store", "rewound", "--list")
    assert [text in listed for text in ["certain rewind", backup.plain, backup.reconciled]] == [True] * 3
    offline(node, "store", "rewound", "--clear", "", code=2)
    offline(node, "store", "rewound", "--clear", backup.plain[:-2])
    node.start().ready()
    assert node.crane("store", "rewound", "--list", "-o", "ids").stdout.split() == [backup.reconciled]
    node.crane("store", "rewound", "--clear")
    assert json.loads(node.crane("store", "rewound", "--list", "-o", "json").stdout) == {"shown": None, "runs": []}
    assert proceed(node, backup.plain) == "asks"
    node.stop()
    assert "rewound" not in offline(node, "check")


@pytest.mark.long
def test_a_mark_outlives_a_scrub_and_a_milder_mark(node: Node, backup: Backup) -> None:
    offline(node, "store", "restore", backup.path, "--rewound")
    offline(node, "store", "scrub")
    node.start().ready().crane("store", "backup", "saved")
    lose_data(node)
    offline(node, "store", "restore", "saved")
    assert start_and_proceed(node, backup) == ["asks", "asks"]
    assert (extents(node), locks_out_older(node)) == (["certain", "possible"], True)


@pytest.mark.parametrize("end", longer("stop", "kill"))
def test_the_command_marks_a_database(end: str) -> None:
    with Postgres() as database, closing(Node(settings=database.config + 'cluster.lease = "8s"', start=False)) as node:
        assert "schema" in offline(node, "store", "rewound", code=1)
        assert database.sql("SELECT to_regnamespace('crane')") == ""
        run = open_payment(node.start().ready())
        assert "stop all nodes" in offline(node, "store", "rewound", code=1)
        assert extents(node) == []
        getattr(node, end)()
        offline(node, "store", "rewound", "--store", database.url)
        assert "the store is rewound" in offline(node, "check")
        assert proceed(node.start().ready(), run) == "asks"
