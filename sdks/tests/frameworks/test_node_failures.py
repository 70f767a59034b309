"""The node of a run dies or hands it over, while agents stand at their points. Their worker lives on."""

from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack, closing

import pytest

from cluster import Cluster
from frameworks.lab import AGENTS, TRIES_ALL_POINTS, Lab, Ticket, sample, tally
from frameworks.provider import Provider
from frameworks.workers import Launcher
from harness import IS_FULL

ONE_FOR_EACH_SDK = ["openai_loop.desk", "vercel_agent.desk"]
# One crash serves many agents, but a process for each point of all of them would need too much memory.
GROUPS = [[flow] for flow in AGENTS] if TRIES_ALL_POINTS else [AGENTS if IS_FULL else ONE_FOR_EACH_SDK]
each_group = pytest.mark.parametrize("flows", GROUPS, ids=lambda flows: flows[0] if len(flows) == 1 else "all")


@pytest.fixture
def stack() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def park(lab: Lab, flows: list[str], size: int, seed: str, node: str = "") -> list[tuple[str, Ticket]]:
    """Brings runs to their points. With `node`, it takes only runs that this node owns."""
    parked: list[tuple[str, Ticket]] = []
    for flow in flows:
        points = lab.baseline(flow).points
        in_model = sample([point for point in points if point.startswith("model")], 1, seed=seed + flow)[0]
        for point in sample(points, size, first=in_model, seed=seed + flow):
            ticket = lab.start(flow, point, node=node)
            ticket.await_stop()
            parked.append((flow, ticket))
    return parked


def finish(lab: Lab, parked: list[tuple[str, Ticket]], crash: str) -> None:
    """Only the answer that the provider was writing at the crash may be paid again."""
    for flow, ticket in parked:
        ticket.account.may_continue.set()
        ticket.expect_one_refund()
        point, baseline = ticket.account.stop_at, lab.baseline(flow)
        running = [point.removeprefix("model, ").partition(":")[0]] if point.startswith("model") else []
        assert baseline.paid <= ticket.paid() <= baseline.paid + Counter(running), ticket.describe()
        assert Counter(ticket.account.effects) == baseline.effects, ticket.describe()
        tally[crash, "completed"] += 1
        tally[crash, "running model calls made again"] += (ticket.paid() - baseline.paid).total()


@each_group
def test_pays_only_running_call_again_when_node_is_killed(lab: Lab, flows: list[str]):
    lab.hire(*flows)
    parked = park(lab, flows, 2, "restart")
    lab.site.restart_node()
    finish(lab, parked, "node killed")


@each_group
@pytest.mark.parametrize("how", ["killed", "drained"])
@pytest.mark.short_with(how=["killed"])
def test_pays_only_running_call_again_when_shard_moves(
    provider: Provider, launcher: Launcher, config: str, stack: ExitStack, flows: list[str], how: str
):
    """The worker talks to one node, and another one owns the runs."""
    cluster = Cluster(stack, config)
    lab = stack.enter_context(closing(Lab(provider, launcher, cluster.join("door"))))
    lab.hire(*flows)
    cluster.join("owner")
    parked = park(lab, flows, 1, how, "owner")
    if how == "killed":
        cluster.kill("owner")
    else:
        lab.site.api("POST", "/admin/drain?node=owner")
        del cluster.nodes["owner"]
    cluster.wait_for_owners()
    assert {ticket.get()["node"] for _, ticket in parked} == {"door"}
    finish(lab, parked, f"shard moved, owner {how}")


def test_continues_at_other_node_when_node_of_worker_is_killed(
    provider: Provider, launcher: Launcher, config: str, stack: ExitStack
):
    flows = ["openai_loop.desk", "anthropic_loop.desk", "vercel_agent.desk"]
    cluster = Cluster(stack, config)
    # Shards keep moving to the younger node for a while, so only its runs stay where they are.
    door, owner = cluster.join("door"), cluster.join("owner")
    lab = stack.enter_context(closing(Lab(provider, launcher, owner)))
    lab.hire(*flows, url=f"{door.url},{owner.url}")
    tickets = [lab.start(flow, "model, report: streaming", node="owner") for flow in flows]
    for ticket in tickets:
        ticket.await_stop()
    cluster.kill("door")
    for flow, ticket in zip(flows, tickets, strict=True):
        ticket.account.may_continue.set()
        ticket.expect_one_refund()
        assert ticket.paid() == lab.baseline(flow).paid, ticket.describe()
