"""A program does the same as plain code, undisturbed, and replayed after every call, or else its run says so. And in a
deployment, it does what one of its two code versions does, or what the manual promises for its edit.

CRANE_WORKFLOW_PROGRAMS=N runs so many programs in each language for each of the two, and CRANE_SEED=N chooses others.
"""

import os
import re
import sys
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from harness import IS_FULL
from workflows import promises
from workflows.edits import PROPOSERS
from workflows.habits import RISKS, Program, Risk, Writer
from workflows.rollouts import Rollout
from workflows.stories import Message, Story, scripted, short, story
from workflows.ways import Seen, Verdict, Ways, judge

SEED = int(os.environ.get("CRANE_SEED", 1))
PROGRAMS = int(os.environ.get("CRANE_WORKFLOW_PROGRAMS", 300 if IS_FULL else 12))
BATCH = 100

CONTROLS: dict[str, tuple[str, dict[str, Any]]] = {
    "changes": ("change", {"pick": 0, "edits": [0]}),
    "timer_notes": ("limit", {"pick": 0, "rival": "step", "fires": True}),
    # With fewer entrants, a replay's answers may come in the recorded order by chance.
    "answer_order": ("race", {"entrants": ["model"] * 6, "order": [3, 5, 1, 4, 0, 2], "ms": [0] * 6}),
    "origins": ("inserted_twin", {}),
    "other_runs": ("other_run", {"pick": 0}),
    "threads": ("pool", {"pick": 0}),
    "changed_value": ("unfit", {"pick": 0}),
    "unrecorded_change": ("secret", {"pick": 0}),
    "misuse": ("opaque", {}),
    "unrecorded_io": ("request", {}),
    "unawaited": ("forgotten", {"pick": 0}),
    "unrecorded_read": ("read", {"pick": 0}),
    "hidden_changes": ("hidden_change", {"pick": 0}),
    "contexts": ("foreign", {"pick": 0}),
    "validators": ("validated", {"pick": 0}),
}
"""By the name of a fault, a part that needs the safeguard which it switches off."""


def alone(name: str, message: Message, sign: str) -> tuple[Story, str]:
    return Story(name, [message]), sign


SDK_CONTROLS = {
    "times": [
        alone(f"read {edit}", scripted("deadline", 0, first, 3, change="read below", order=order), "effects of no")
        for edit, first, order in (("removed", 3, ("v1", "v2")), ("added", 0, ("v2", "v1")))
    ],
    "dropped_fields": [
        (Story(state, [short(3), short(5)], state), "nothing tells of the dropped field")
        for state in ("flat", "nested")
    ],
    "default_state": [
        (Story("first thread", [short(4)], "flat"), ""),
        (Story("second", [short(5)], "flat"), "state: {"),
    ],
}
"""By the name of a fault, stories that need the safeguard, each with what the judge says without it."""

NODE_CONTROLS = [
    alone("inner workflow", scripted("units", 0, 2), "paid 420000"),
    alone("child", scripted("units", 0, 2, is_child=True), "paid 420000"),
    alone("approval moved inward", scripted("moved_approval", 3, 4), "not approved"),
    alone("caller first", scripted("units", 0, 0, 3), "paid 420000"),
    alone("parent first", scripted("units", 0, 0, 3, is_child=True), "paid 420000"),
    *(alone(f"answered, {by}", scripted("proposal", 0, 0, 3, by=by, after="wait"), "not approved") for by in PROPOSERS),
    alone("open question", scripted("proposal", 0, 3, 4, by="llm", after="nothing", is_open=True), "not approved"),
    alone("effect after answer", scripted("proposal", 3, 3, 5, by="llm", after="effect"), "not approved"),
    alone("third prompt", scripted("third_prompt", 0, 3), "effects of no"),
    (Story("old message", [scripted("reference", 0, 2), short(0, is_old=True)], "flat"), "stuck"),
]
"""Stories that need a safeguard which the node of the release 168b84c5 lacks, each with what the judge says there."""

FOUND = [
    Story("sleep removed", [scripted("deadline", 0, 3, change="sleep", order=("v2", "v1"))]),
    Story("same request after wait", [scripted("prompt_after_wait", 0, 3, is_same=True)]),
]
"""Stories that have shown a fault, and that a few random ones would rarely contain."""


@pytest.fixture(scope="module")
def all_ways(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[str], Ways]]:
    with ExitStack() as stack:

        @cache
        def ways(language: str) -> Ways:
            return Ways(language, tmp_path_factory.mktemp("ways"), stack)

        yield ways


@pytest.fixture
def ways(all_ways: Callable[[str], Ways], language: str) -> Ways:
    return all_ways(language)


def single(op: str, seed: int = 0, **members: Any) -> Program:
    writer = Writer(seed)
    return writer.of(writer.part(op, **members))


def faults(verdicts: list[Verdict]) -> str:
    return "\n\n".join("\n".join([str(one.program), *one.wrong]) for one in verdicts if one.wrong)


def seeds(language: str, first: int) -> range:
    offset = SEED * 1_000_000 + (language == "python") * 500_000
    return range(offset + first, offset + min(first + BATCH, PROGRAMS))


def risks(language: str) -> list[str]:
    """Python sees reads from version 3.12 on."""
    return [name for name in RISKS if (name, language) != ("read", "python") or sys.version_info >= (3, 12)]


@pytest.mark.server_rule
@pytest.mark.parametrize("first", range(0, PROGRAMS, BATCH))
def test_keeps_promises_through_rollout_and_rollback(ways: Ways, language: str, first: int):
    controls = [] if first else [one for group in (NODE_CONTROLS, *SDK_CONTROLS.values()) for one, _ in group] + FOUND
    verdicts = Rollout(ways).compare([*controls, *map(story, seeds(language, first))])
    print(language, dict(Counter(one.outcome for one in verdicts[len(controls) :])))
    assert not faults(verdicts), faults(verdicts)


def check_red(deployment: Rollout, controls: list[tuple[Story, str]]) -> None:
    for (one, sign), verdict in zip(controls, deployment.compare(one for one, _ in controls), strict=True):
        assert sign in "\n".join(verdict.wrong), (one.name, verdict.wrong)


@pytest.mark.long
@pytest.mark.server_rule
@pytest.mark.parametrize("fault", SDK_CONTROLS)
def test_deployment_turns_red_without_safeguard_of_sdk(ways: Ways, fault: str):
    check_red(Rollout(ways, fault), SDK_CONTROLS[fault])


@pytest.mark.older
def test_deployment_turns_red_without_safeguards_of_node(
    language: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    assert (program := os.environ.get("CRANE_168B84C5_BIN")), "set it to the path that `.ci/older 168b84c5` prints"
    monkeypatch.setenv("CRANE_BIN", program)
    with ExitStack() as stack:
        ways = Ways(language, tmp_path, stack)
        check_red(Rollout(ways, patience=20), NODE_CONTROLS)
        for verdict in ways.compare(single("replaced", pick=pick) for pick in range(len(PROPOSERS))):
            assert re.search("replayed: (silent difference|nothing tells)", faults([verdict]))


@pytest.mark.parametrize("first", range(0, PROGRAMS, BATCH))
def test_shows_no_silent_difference_and_no_false_alarm(ways: Ways, language: str, first: int):
    verdicts = ways.compare(Writer(seed).program(risks(language)) for seed in seeds(language, first))
    print(language, dict(Counter(one.outcome for one in verdicts)), sum(one.replays for one in verdicts), "replays")
    assert not faults(verdicts), faults(verdicts)
    assert all(one.replays for one in verdicts if one.outcome == "equal")
    # The short form shares the processes with its controls.
    if not IS_FULL and not first:
        check_controls(ways, language, ["changes", "timer_notes", "other_runs", "changed_value"], is_paired=False)


def check_controls(ways: Ways, language: str, names: list[str], is_paired: bool) -> None:
    for name in names:
        program = single(CONTROLS[name][0], **CONTROLS[name][1])
        assert not is_paired or not faults(ways.compare([program]))
        found = faults(ways.compare([program], fault=name))
        print(language, name, found)
        assert found, f"nothing shows that {name} is switched off"


if IS_FULL:

    @pytest.mark.server_rule
    def test_turns_red_without_each_safeguard(ways: Ways, language: str):
        # Node has no thread pools that run a program's functions.
        check_controls(
            ways, language, [name for name in CONTROLS if (name, language) != ("threads", "typescript")], True
        )

    @pytest.mark.server_rule
    def test_tells_of_each_risk(ways: Ways, language: str):
        verdicts = ways.compare(single(risk, pick=pick) for risk in risks(language) for pick in range(5))
        assert not faults(verdicts), faults(verdicts)


@pytest.mark.older
def test_turns_red_with_node_without_guard_of_approvals_and_own_warnings(
    language: str, earlier: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
):
    monkeypatch.setenv("CRANE_BIN", str(earlier / "crane"))
    with ExitStack() as stack:
        programs = [single("fresh_prompt"), *(single("rollback", pick=pick) for pick in range(4))]
        paid_again, *verdicts = Ways(language, tmp_path, stack).compare(programs)
    assert "replayed: silent difference" in faults([paid_again])
    assert all("replayed: silent difference: more effects ['rollback1 paid'" in faults([one]) for one in verdicts)


def test_judge_takes_only_excuse_that_program_has():
    def wrong(risk: Risk, effects: str, result: str = "r", **told: Any) -> bool:
        seen = {"replayed": Seen([result], Counter(effects), **told)}
        return bool(judge(Program("", [], risk=risk), Seen(["r"], Counter("ab")), seen).wrong)

    warned: dict[str, Any] = {"warnings": {"changed_value": ""}}
    assert not wrong(Risk(), "ba") and wrong(Risk(), "abb") and wrong(Risk(), "a") and wrong(Risk(), "ab", "other")
    assert wrong(Risk(), "ab", **warned) and wrong(Risk(), "a", end="held")
    assert not wrong(RISKS["unfit"], "abb", **warned) and wrong(RISKS["unfit"], "ab")
    assert wrong(RISKS["secret"], "abb", **warned) and wrong(RISKS["twins"], "a", warnings={"same_name": ""})
    assert not wrong(RISKS["rollback"], "a", end="held") and wrong(RISKS["rollback"], "ac", end="held")
    assert wrong(RISKS["replaced"], "abb", warnings={"paid_again": ""})


def test_judge_of_deployments_excuses_only_what_edit_allows():
    def wrong(journal: str, warning: str = "", held_by: str = "") -> str:
        entries = [
            dict([entry.split("=")]) for entry in f"version=v1,asked=yes-amount-,granted=40,{journal}".split(",")
        ]
        effects = Counter(entry["effect"] for entry in entries if "effect" in entry)
        plain = {"v1": Seen([], Counter(["script paid 40"])), "v2": Seen([], Counter(["script paid 900"]))}
        seen = Seen([], effects, warnings=dict.fromkeys(warning.split(), ""))
        history = promises.History(seen, plain, entries, held_by.split())
        return "\n".join(promises.judge(Story("", [scripted("proposal", 0, by="llm")]), [history]).wrong)

    old, new, again = "effect=script paid 40", "effect=script paid 900", "asked=yes-amount-,granted=900"
    assert not wrong(old) and not wrong(f"phase=3,version=v2,{again},{new}", "paid_again")
    assert "not approved" in wrong(f"phase=3,version=v2,{new}", "paid_again")
    assert "routing" in wrong(f"phase=2,version=v2,{again},{new}")
    assert "effects of no" in wrong(f"{old},phase=3,version=v2,{again},{new}") and "effects of no" in wrong("phase=1")
    assert "false alarm" in wrong(old, "paid_again") and "false alarm" in wrong(f"{again},{old}")
    assert "false alarm" in wrong(f"phase=3,version=v2,{again},{new}", held_by="v2")
