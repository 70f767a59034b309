"""Which code version gets a run's next attempt, and deployments while runs are open."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from cluster import Cluster
from harness import IS_FULL
from workflows.deployments import Deployment
from workflows.sites import Case, Site, is_held, until

pytestmark = pytest.mark.server_rule


def replay(case: Case, signal: str) -> None:
    case.suspended()
    case.signal(signal)


@pytest.mark.only_in("typescript")
def test_keeps_run_with_its_version_and_else_gives_it_to_the_latest(site: Site):
    deployment = Deployment(site)
    first = deployment.spawn("v1")
    (old,) = deployment.start(1, "a", "b")
    # Newer code has declared a schedule, which the keeper leaves alone.
    tool = f"/tools/{deployment.workflow}"
    site.api("PUT", tool, {"workflow": {"schedule": {"cron": "0 0 29 2 *"}}})
    keeper = deployment.spawn("v1", new_runs=False)
    assert site.api("GET", tool)["workflow"].get("schedule")
    site.stop(first)
    deployment.spawn("v2")
    new = deployment.start(6, "a")
    # A fork begins with the new code. That holds it, so it tries the old one.
    fork = old.fork()
    fork.expect("signal.1", "waiting")
    assert (fork.notes(), fork.effects()) == (["v2", "v1"], [])
    fork.cancel()
    deployment.spawn("v3")

    for case in deployment.cases:
        replay(case, "a")
    assert not deployment.settle(deployment.cases, "b") + deployment.strays()
    assert {case.notes()[0] for case in new} == {"v2"}
    with site.server.client() as client:
        listed = client.list(plan=deployment.workflow, code_version="v1")
        assert [(run.run_id, run.code_version) for run in listed] == [(fork.id, "v1"), (old.id, "v1")]

    site.stop(keeper)
    replay(old, "b")
    assert old.end("completed")["code_version"] == "v3"
    assert (set(old.notes()), old.effects()) == ({"v1", "v3"}, ["pay:5", "advance:a", "advance:b"])


@pytest.mark.only_in("typescript")
def test_lets_held_run_try_each_new_version_and_take_bulk_answers(site: Site):
    deployment = Deployment(site)
    first = deployment.spawn("v1")
    kept, repeated, fixed = deployment.start(3, "a")
    site.stop(first)
    # Even a worker that takes no new runs gets them, since there is no other.
    deployment.spawn("v2", new_runs=False)
    deployment.signal("a")
    assert deployment.settle(deployment.cases) == deployment.cases
    assert fixed.get()["code_version"] == "v1"

    with site.server.client() as client:
        client.wait(client.bulk("keep", {"labels": kept.get()["labels"]}, expect=1))
        client.wait(client.bulk("repeat", {"labels": repeated.get()["labels"]}, expect=1))
    deployment.spawn("v3")
    until(lambda: not any(is_held(case.summary()) for case in deployment.cases))
    assert [case.end("completed")["code_version"] for case in deployment.cases] == ["v2", "v2", "v3"]
    assert [case.effects()[:-1] for case in deployment.cases] == [["pay:5"], ["pay:5", "pay:6"], ["pay:5"]]


def test_lets_no_run_wait_for_worker_that_stops(site: Site):
    deployment = Deployment(site, slots=8)
    first = site.workers[name := deployment.spawn("v1")]
    (busy,), (other,) = deployment.start(1, "gate"), deployment.start(1, "a")
    busy.signal("gate")
    busy.reach("advance:gate")
    deployment.spawn("v3")
    first.terminate()
    until(lambda: not any(one["workflow_slots"] for one in site.api("GET", "/workers") if one["worker"] == name))
    other.signal("a")
    other.end("completed")
    assert other.notes()[-1] == "v3"
    # Its step is still within its grace.
    busy.open("gate")
    assert site.workers.pop(name).wait() == 0
    busy.end("completed")
    assert busy.effects() == ["pay:5", "advance:gate"]


def roll_out(deployment: Deployment, count: int) -> tuple[str, str]:
    """Replaces v1 by v2 while runs begin. Returns the worker that is left of v1, and that of v2."""
    old = [deployment.spawn("v1") for _ in range(2)]
    deployment.start(count // 2, "a", "b", "c")
    new = deployment.spawn("v2")
    deployment.start(count // 4, "a", "b", "c")
    keeper = deployment.spawn("v1", new_runs=False)
    deployment.site.stop(old[0])
    deployment.crash(old[1])
    assert {case.notes()[0] for case in deployment.start(count // 4, "a", "b", "c")} == {"v2"}
    return keeper, new


@pytest.mark.only_in("python")
def test_strands_nothing_and_pays_once_in_deployment_and_rollback_with_kills(language: str, tmp_path: Path):
    with ExitStack() as stack:
        cluster = Cluster(stack)
        nodes = [cluster.join(name) for name in "abc"]
        site = Site(language, tmp_path, nodes[0])
        stack.callback(site.close)
        stack.callback(lambda: print(site.log()[-4000:]))
        deployment = Deployment(site, [node.url for node in nodes], slots=8)
        keeper, new = roll_out(deployment, 1000 if IS_FULL else 20)
        second = deployment.spawn("v2")
        deployment.signal("a")
        deployment.crash(second)
        # The only worker of v2 polls this node.
        cluster.kill("c")
        assert not deployment.settle(deployment.cases, "b") + deployment.strays()

        # The rollback, in which v2 stays for its own runs.
        deployment.spawn("v1")
        last = deployment.spawn("v2", new_runs=False)
        site.stop(new)
        deployment.signal("b")
        deployment.crash(keeper)
        assert not deployment.settle(deployment.cases, "c") + deployment.strays()

        # It is stopped too early, so v1 holds its runs, until it is back.
        site.stop(last)
        deployment.signal("c")
        of_v2 = [case for case in deployment.cases if case.notes()[0] == "v2"]
        assert deployment.settle(deployment.cases) == deployment.strays() == of_v2
        deployment.spawn("v2", new_runs=False)
        for case in deployment.cases:
            until(lambda case=case: case.summary()["status"] == "completed", case.describe)
            payments = [effect for effect in case.effects() if effect.startswith("pay")]
            assert payments == ["pay:6" if case in of_v2 else "pay:5"], case.describe()


@pytest.mark.only_in("python")
def test_holds_runs_in_deployment_without_versions(site: Site):
    """The negative control: the same workers, which all claim one version."""
    deployment = Deployment(site, has_versions=False)
    roll_out(deployment, 24)
    deployment.signal("a")
    until(deployment.strays)[0].held()
