"""A program does the same as plain code, undisturbed, and replayed after every call, or else its run says so.

CRANE_WORKFLOW_PROGRAMS=N runs so many programs in each language, and CRANE_SEED=N chooses others.
"""

import os
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from functools import cache
from pathlib import Path
from typing import Any

import pytest

from harness import IS_FULL
from workflows.habits import RISKS, Program, Risk, Writer
from workflows.ways import Seen, Verdict, Ways, judge

SEED = int(os.environ.get("CRANE_SEED", 1))
PROGRAMS = int(os.environ.get("CRANE_WORKFLOW_PROGRAMS", 300 if IS_FULL else 12))
BATCH = 100

CONTROLS: dict[str, tuple[str, dict[str, Any]]] = {
    "changes": ("change", {"pick": 0, "edits": [0]}),
    "timer_notes": ("limit", {"pick": 0, "rival": "step", "fires": True}),
    "answer_order": ("race", {"entrants": ["model"] * 3, "order": [2, 1, 0], "ms": [0] * 3}),
    "origins": ("inserted_twin", {}),
    "other_runs": ("other_run", {"pick": 0}),
    "threads": ("pool", {"pick": 0}),
    "changed_value": ("unfit", {"pick": 0}),
    "unrecorded_change": ("secret", {"pick": 0}),
    "misuse": ("opaque", {}),
    "unrecorded_io": ("request", {}),
    "unawaited": ("forgotten", {"pick": 0}),
}
"""By the name of a fault, a part that needs the safeguard which it switches off."""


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


@pytest.mark.parametrize("first", range(0, PROGRAMS, BATCH))
def test_shows_no_silent_difference_and_no_false_alarm(ways: Ways, language: str, first: int):
    seeds = range(first, min(first + BATCH, PROGRAMS))
    offset = SEED * 1_000_000 + (language == "python") * 500_000
    verdicts = ways.compare(Writer(offset + seed).program() for seed in seeds)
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
    def test_tells_of_each_risk(ways: Ways):
        verdicts = ways.compare(single(risk, pick=pick) for risk in RISKS for pick in range(4))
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
