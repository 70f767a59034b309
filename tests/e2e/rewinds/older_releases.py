"""Rewinds and the program of an older release, which CRANE_OLD_BIN names. The suite leaves this file out by default."""

import os
import subprocess
from contextlib import closing

import pytest
from kit import PATIENCE, Node, Postgres, cluster, eventually, members, program
from marking import extents, lose_data, offline, open_payment, proceed

OLD = os.environ["CRANE_OLD_BIN"]


def start(node: Node, path: str) -> Node:
    node.kill()
    node.command[0] = path
    return node.start()


def refusal(node: Node) -> str:
    """Starts the older release in place of this node, and returns what it has printed until it has failed."""
    node.kill()
    node.log_file.write_text("")
    start(node, OLD)
    eventually(lambda: node.process.poll() is not None or node.url in node.log)
    assert node.process.poll(), node.log
    return node.log


@pytest.mark.parametrize("flags", [[], ["--nothing-lost"]])
def test_it_continues_on_a_store_without_a_certain_mark(flags: list[str]) -> None:
    with Node(command=[OLD]) as node:
        run = open_payment(node)
        node.crane("store", "backup", "saved")
        lose_data(node)
        offline(node, "store", "restore", "saved", *flags)
        start(node, OLD).ready().until(run, "waiting")
        assert proceed(start(node, program()).ready(), run) == "pays"


def test_it_refuses_a_rewound_directory() -> None:
    with Node(command=[OLD]) as node:
        run = open_payment(node)
        node.crane("store", "backup", "saved")
        lose_data(node)
        offline(node, "store", "restore", "saved", "--rewound")
        assert "rewound" in refusal(node)
        assert proceed(start(node, program()).ready(), run) == "asks"
        node.crane("store", "rewound", "--clear")
        assert "rewound" in refusal(node)


def test_it_refuses_a_rewound_database() -> None:
    with Postgres() as database, closing(Node(settings=database.config, command=[OLD])) as node:
        run = open_payment(node.ready())
        node.stop()
        offline(node, "store", "rewound")
        assert "version" in refusal(node)
        assert proceed(start(node, program()).ready(), run) == "asks"


def test_it_cannot_join_a_rewound_cluster() -> None:
    with cluster(names=["a", "b"]) as (survivor, other):
        survivor.kill()
        lose_data(other)
        offline(survivor, "store", "recover", "--accept-loss")
        assert "rewound" in refusal(survivor)
        start(survivor, program()).ready()
        start(other, OLD)
        eventually(lambda: "was rewound" in other.log, lambda: other.log)
        assert len(survivor.api("GET", "/cluster")["replication"]["members"]) == 1


@pytest.mark.parametrize(("is_old", "marks", "payment"), [(False, ["certain"], "asks"), (True, [], "pays")])
def test_only_its_recovery_leaves_no_mark(marks: list[str], payment: str, *, is_old: bool) -> None:
    """The negative control for the mark of `crane store recover`."""
    with members(names=["a", "b"]) as (survivor, other):
        start(other, OLD)
        run = open_payment(start(survivor, OLD).ready())
        survivor.kill()
        lose_data(other)
        command = [OLD if is_old else program(), "store", "recover", "--accept-loss"]
        subprocess.run(command, cwd=survivor.folder, env=survivor.variables, check=True, timeout=PATIENCE)
        start(survivor, program()).ready()
        assert (extents(survivor), proceed(survivor, run)) == (marks, payment)


def test_its_commands_work_beside_a_question_about_an_outcome() -> None:
    with Node() as node:
        asking, waiting = open_payment(node), open_payment(node)
        node.kill()
        offline(node, "store", "rewound")
        assert proceed(node.start().ready(), asking) == "asks"
        for words, expected in [(["waits", "-o", "json"], waiting), (["waits"], "go"), (["runs", "list"], asking)]:
            assert expected in subprocess.check_output([OLD, *words, "--server", node.url], text=True, timeout=PATIENCE)
