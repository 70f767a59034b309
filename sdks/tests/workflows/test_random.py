"""Random programs under random disturbances.

CRANE_WORKFLOW_PROGRAMS=N runs so many programs in each language, and CRANE_SEED=N chooses others.
"""

import os
from collections import Counter
from collections.abc import Callable
from random import Random
from typing import Any

import pytest

from harness import IS_FULL
from proxy import Proxy
from workflows.checker import impossible_result, repeated_effects
from workflows.generator import Generator
from workflows.programs import block, call, note, race, wait, workflow
from workflows.sites import ENDS, Case, Site, ask, is_held, until

SEED = int(os.environ.get("CRANE_SEED", 1))
PROGRAMS = int(os.environ.get("CRANE_WORKFLOW_PROGRAMS", 36 if IS_FULL else 9))
KINDS = [("kills", False), ("suspensions", False), ("kills", True)]
BATCH = min(max(PROGRAMS // len(KINDS), 1), 100)
FLOW = "chance"
MARKS = [pytest.mark.server_rule, pytest.mark.interpreter]


def send_signals(case: Case, generator: Generator) -> None:
    for number in range(generator.signals):
        # A program need not reach all its waits, so the run may have ended.
        status, _ = ask(case.site.server.url, "POST", f"{case.path}/signals/word", f"word {number}")
        assert status in (202, 409)


def judge(case: Case, generator: Generator, *, may_hold: bool, may_lose: bool) -> tuple[str, list[str]]:
    """Waits for a run, and returns how it has ended and what is wrong with it."""
    run = case.settle()
    wrong = repeated_effects(case.executions())
    if may_lose and run.get("unknown_outcomes"):
        return "unknown", wrong
    if may_hold and is_held(run):
        return "held", wrong
    if run["status"] != "completed":
        return "stuck", [*wrong, f"the run is {run['status']}: {run.get('error') or run.get('waiting_for')}"]
    return "completed", wrong + impossible_result(generator.program, run["result"], case.executions())


def suspend_callers_of_held_workflows(site: Site, cases: list[Case]) -> None:
    """Such a caller stays in its worker for ten minutes. Its run is `running` meanwhile, with the hold in `asking`."""

    def has_ended_or_hold(case: Case) -> bool:
        run = case.summary()
        return run["status"] in ENDS or run.get("asking", {}).get("kind") == "diverged"

    for case in cases:
        until(lambda case=case: has_ended_or_hold(case), case.describe)
    site.stop(FLOW)
    site.spawn(FLOW, workflow_slots=1)


def disturbances(site: Site, kind: str, random: Random) -> list[Callable[[], object]]:
    """At most two of them lose attempts, because the third loss poisons a step."""

    def kill_worker() -> None:
        site.kill(FLOW)
        site.revive(FLOW)

    def stop_worker() -> None:
        site.stop(FLOW)
        site.revive(FLOW)

    if kind == "suspensions":
        return [random.choice([kill_worker, site.restart_node])]
    return random.sample([kill_worker, site.restart_node, stop_worker], 3)


@pytest.mark.parametrize("batch", [pytest.param(n, marks=MARKS[n == 1]) for n in range(PROGRAMS // BATCH)])
def test_ends_as_undisturbed_run_could_and_repeats_no_effect(site: Site, batch: int):
    kind, fresh = KINDS[batch % len(KINDS)]
    first = SEED * 1_000_000 + (site.language == "python") * 500_000 + batch * BATCH
    random = Random(first)
    if site.workers:
        site.kill()
    # With few slots, a function is suspended at whichever wait it is in when the others are taken.
    site.spawn(FLOW, workflow_slots=3 if kind == "suspensions" else 1000)
    generators = [Generator(first + number, fresh=fresh) for number in range(BATCH)]
    acts = disturbances(site, kind, random)
    cases: list[Case] = []
    unsignalled: list[int] = []

    def effects() -> int:
        return sum(len(case.executions()) for case in cases)

    for number, act in enumerate(acts, 1):
        before = effects()
        new = range(len(cases), BATCH * number // len(acts))
        cases += [site.start(*generators[index].program, flow=FLOW) for index in new]
        unsignalled += new
        for index in random.sample(unsignalled, len(unsignalled) // 2):
            unsignalled.remove(index)
            send_signals(cases[index], generators[index])
        # Each program has an effect before its first wait.
        target = before + random.randint(0, len(new))
        until(lambda target=target: effects() >= target)
        act()
    for index in unsignalled:
        send_signals(cases[index], generators[index])
    if fresh:
        suspend_callers_of_held_workflows(site, cases)

    ends, wrong = Counter[str](), list[str]()
    for number, (case, generator) in enumerate(zip(cases, generators, strict=True)):
        end, found = judge(case, generator, may_hold=fresh, may_lose=True)
        ends[end] += 1
        wrong += [f"program {first + number}: {'; '.join(found)}\n{case.describe()}"] if found else []
    replayed = sum(case.notes().count("attempt") > 1 for case in cases)
    print(f"{kind}, fresh={fresh}: {dict(ends)}, {replayed} replayed, {effects()} effects")
    assert not wrong, "\n\n".join(wrong)


@pytest.mark.server_rule
def test_shows_hold_of_inner_workflow_before_and_after_its_caller_is_suspended(site: Site):
    site.spawn(FLOW)
    case = site.start(workflow(call("book", "{uuid4}"), note("booked"), block("never")), flow=FLOW)
    case.reach("booked")
    site.kill(FLOW)
    site.revive(FLOW)

    until(lambda: case.notes().count("attempt") > 1, case.describe)
    until(lambda: site.api("GET", f"/runs?view=summary&status=held&id_prefix={case.id}"), case.describe)
    run = case.summary()
    assert (run["status"], run["asking"]["kind"]) == ("running", "diverged")
    suspend_callers_of_held_workflows(site, [case])
    assert is_held(case.rest())
    assert len(case.executions()) == 1


def findings(site: Site, flow: str, generators: list[Generator], *, may_hold: bool) -> list[str]:
    """Runs programs on a worker with one slot, so that a last sleep replays all of each."""
    cases: list[tuple[Case, Generator]] = []
    for generator in generators:
        generator.program.append(wait("sleep", "3d"))
        cases.append((site.start(*generator.program, flow=flow), generator))
        send_signals(*cases[-1])

    def skip_sleep(case: Case) -> bool:
        ask(site.server.url, "POST", f"{case.path}/skip-timer") if case.events("code_suspended") else None
        run = case.get()
        return run["status"] in ("completed", "failed") or is_held(run)

    for case, _ in cases:
        until(lambda case=case: skip_sleep(case), case.describe)
    return [found for pair in cases for found in judge(*pair, may_hold=may_hold, may_lose=False)[1]]


def containing(text: str, count: int, **settings: Any) -> list[Generator]:
    """The first small programs that have a text outside of any step, where a replay meets it."""
    found: list[Generator] = []
    for seed in range(1, 10_000):
        generator = Generator(seed, **settings)
        shown = str(generator.program)
        if text in shown and len(shown) < 1500 and not any(word in shown for word in ("step", "workflow", "branch'")):
            found.append(generator)
            if len(found) == count:
                break
    return found


@pytest.mark.server_rule
@pytest.mark.only_in("typescript")
def test_checker_turns_red_without_guard(site: Site):
    assert findings(site, "replayed", containing("{uuid4}", 2, fresh=True), may_hold=True) == []
    unguarded = containing("{uuid4}", 2, fresh=True, if_changed="repeat")
    assert any("paid twice" in found for found in findings(site, "replayed", unguarded, may_hold=True))


@pytest.mark.server_rule
@pytest.mark.only_in("python")
def test_checker_turns_red_without_recorded_order(site: Site):
    def reverse_ends(entries: list[dict[str, Any]], answers: list[dict[str, Any]]) -> None:
        for entry, answer in zip(entries, answers, strict=True):
            ended = [item for item in answer.get("record", []) if "seq" in item and not entry.get("after")]
            ended.sort(key=lambda item: item["seq"])
            for item, seq in zip(ended, [item["seq"] for item in reversed(ended)], strict=True):
                item["seq"] = seq

    def programs() -> list[Generator]:
        # The guard would hold these runs before they pay twice.
        return containing("race", 4, if_changed="repeat")

    with Proxy(site.server.url) as proxy:
        site.spawn(FLOW, proxy.url, workflow_slots=1)
        assert findings(site, FLOW, programs(), may_hold=False) == []
        proxy.after_entries = reverse_ends
        assert any("paid twice" in found for found in findings(site, FLOW, programs(), may_hold=False))
        site.kill(FLOW)


def test_checker_finds_each_kind_of_fault():
    def effect(key: str, text: str, receipt: str, target: str = "mail") -> dict[str, str]:
        return {"target": target, "key": key, "text": text, "receipt": receipt}

    mail = call("mail", "{place} {last}~")
    program = [mail, race(wait("sleep", "1s"), wait("signal", "word"), then=mail)]
    sound = [effect("a", "p.0 start~", "lost"), effect("a", "p.0 start~", "r1"), effect("b", "p.1.then 1~", "r2")]
    result = ["r1", [1, "r2", [None, "word 0"]]]
    assert impossible_result(program, result, sound) + repeated_effects(sound) == []
    assert impossible_result(program, result, [*sound, effect("a", "p.0 start~", "again")])
    assert impossible_result(program, result, [*sound, effect("c", "p.9 r2~", "more")])
    assert impossible_result(program, result, sound[:2])
    assert impossible_result(program, ["r1", [0, "r2", [None, None]]], sound)
    assert impossible_result(program, ["r1", [1, "r2", [None, "silence"]]], sound)
    assert repeated_effects([*sound, effect("c", "p.1.then 0~", "r3")])
    assert repeated_effects([effect("a", "p.0 start~", "r1", "charge")] * 2)
