"""What marks a replicated store."""

from collections.abc import Iterator

import pytest
from kit import Node, cluster, eventually, wait_for_owners
from marking import extents, locks_out_older, lose_data, offline, open_payment, proceed


@pytest.fixture
def nodes() -> Iterator[list[Node]]:
    with cluster() as three:
        wait_for_owners(three)
        yield three


def start(nodes: list[Node]) -> None:
    for node in nodes:
        node.start()
    for node in nodes:
        node.ready()


def assert_marked_once(nodes: list[Node], run: str) -> None:
    assert [extents(node) for node in nodes] == [["certain"]] * len(nodes)
    eventually(lambda: all(map(locks_out_older, nodes)))
    assert proceed(nodes[-1], run) == "asks"


def test_a_recovery_marks_for_all_who_join() -> None:
    with cluster(names=["a", "b"]) as nodes:
        run = open_payment(nodes[0])
        assert extents(nodes[0]) == []
        nodes[0].kill()
        lose_data(nodes[1])
        offline(nodes[0], "store", "recover", code=2)
        assert not locks_out_older(nodes[0])
        assert "marked as rewound" in offline(nodes[0], "store", "recover", "--accept-loss")
        assert "is rewound (crane store recover)" in offline(nodes[0], "check")
        start(nodes)
        assert_marked_once(nodes, run)


@pytest.mark.long
def test_a_restored_node_founds_a_marked_cluster(nodes: list[Node]) -> None:
    run = open_payment(nodes[1])
    nodes[1].crane("store", "backup", "saved")
    for node in nodes:
        lose_data(node)
    offline(nodes[1], "store", "restore", "saved", "--rewound")
    start(nodes)
    assert_marked_once(nodes, run)


@pytest.mark.long
def test_members_that_are_marked_together_add_one_mark(nodes: list[Node]) -> None:
    run = open_payment(nodes[0])
    for node in nodes:
        node.kill()
    for node in nodes:
        assert "on each" in offline(node, "store", "rewound")
    offline(nodes[0], "store", "backup", "saved")
    assert "is rewound" in offline(nodes[0], "check", "--data", "saved")
    start(nodes[:2])
    assert_marked_once(nodes[:2], run)
    nodes[0].crane("store", "rewound", "--clear")
    start(nodes[2:])
    assert nodes[2].api("GET", "/rewind")["shown"] is None

    nodes[2].kill()
    offline(nodes[2], "store", "rewound")
    start(nodes[2:])
    assert extents(nodes[0]) == ["certain"] * 2


@pytest.mark.long
def test_the_mark_of_one_member_reaches_the_others(nodes: list[Node]) -> None:
    run = open_payment(nodes[0])
    nodes[0].kill()
    offline(nodes[0], "store", "rewound")
    start(nodes[:1])
    eventually(lambda: nodes[0].ask("GET", f"/runs/{run}").json.get("rewound"))
    assert_marked_once(nodes, run)
