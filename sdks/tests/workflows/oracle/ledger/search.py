"""Plays the programs of many seeds, and reports each kind of fault with one shrunk program."""

from collections import Counter, defaultdict
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing
from dataclasses import dataclass

from workflows.oracle.ledger.excuses import Reason
from workflows.oracle.ledger.programs import draw
from workflows.oracle.ledger.trial import ORDERED_REFUNDS, Outcome, PayingStage, play
from workflows.oracle.node_clock import open_site
from workflows.oracle.programs import Node, is_valid, size
from workflows.oracle.report import program_text
from workflows.oracle.shrinker import shrink

MODES = ("undisturbed", "replayed")
"""A deployment kills the worker in both."""
CONTROLS = {"safeguards": "the steps that pay have no options"}
"""A rule that only the ledger's worker can switch off, and what happens without it."""

_SHOWN_SEEDS = 8
_PROGRAMS_OF_NODE = 1250
"""Look-ups go on after a trial, so a node gets slower with each."""
_EXPECTED = (
    *("requests", "lost answers", "look-ups", "refunds", "second payments"),
    *("cancels", "retries", "forks", "undos", "answers to doubts", "answers to holds", "refusals of guards"),
    *("deployments", "requests after a change of options", "jumps of the clock"),
)
_ENOUGH_PROGRAMS = 400
"""So many programs must do all that is expected."""


@dataclass(frozen=True)
class Findings:
    """What the programs of one language have shown in one mode."""

    text: str
    counts: Counter[str]
    excused: Counter[Reason]


def check(languages: Sequence[str], seeds: range, modes: Sequence[str], without: str, shrinks: bool) -> bool:
    """Whether the books of all programs are in order. The modes share the seeds, and each has a process of its own."""
    shares = [(mode, seeds[index :: len(modes)]) for index, mode in enumerate(modes)]
    counts, excused = Counter[str](), Counter[Reason]()
    with ProcessPoolExecutor(len(languages) * len(modes)) as processes:
        searches = [
            processes.submit(search, language, own[at : at + _PROGRAMS_OF_NODE], mode, without, shrinks)
            for mode, own in shares
            for at in range(0, len(own), _PROGRAMS_OF_NODE)
            for language in languages
        ]
        for findings in (one.result() for one in searches):
            print(findings.text)
            counts += findings.counts
            excused += findings.excused
    print(summary(counts, excused))
    expected = _EXPECTED if counts["programs"] >= _ENOUGH_PROGRAMS else _EXPECTED[:1]
    if missing := [name for name in expected if not counts[name]]:
        print(f"the programs show too little, since they had no {', no '.join(missing)}")
    return not missing and not counts["faults"]


def summary(counts: Counter[str], excused: Counter[Reason]) -> str:
    """All that has happened, and the second payments by their excuses."""
    lines = [f"{counts[name]:8}  {name}" for name in ("programs", *_EXPECTED, ORDERED_REFUNDS, "faults")]
    reasons = [f"{excused[reason]:8}  {reason.value}" for reason in Reason]
    unexcused = f"{counts['second payments'] - excused.total():8}  none"
    return "\n".join(["\nIn all:", *lines, "The excuses of the second payments:", *reasons, unexcused])


def search(language: str, seeds: range, mode: str, without: str, shrinks: bool) -> Findings:
    with ExitStack() as stack:
        site, clock = open_site(language, stack)
        stage = stack.enter_context(closing(PayingStage(site, mode, without, clock)))
        outcomes = dict(zip(seeds, play(stage, [draw(seed, language) for seed in seeds]), strict=True))
        kinds: defaultdict[str, list[int]] = defaultdict(list)
        for seed in sorted(outcomes, key=lambda seed: size(outcomes[seed].program)):
            if faults := outcomes[seed].faults:
                kinds[faults[0].kind].append(seed)
        lines = [f"{language}, {mode}: {sum(map(len, kinds.values()))} of {len(seeds)} programs have a fault"]
        if stalled := [seed for seed, outcome in outcomes.items() if outcome.has_stalled]:
            lines += [f"not counted, but left open without a question ({len(stalled)}): seeds {stalled[:_SHOWN_SEEDS]}"]
        for kind, found in kinds.items():
            lines += [
                f"\n== {language}: {kind} ({len(found)}); seeds {', '.join(map(str, found[:_SHOWN_SEEDS]))}",
                f"From --ledger --language {language} --mode {mode} --seed {found[0]} --programs 1",
                outcome_text(shrunk(stage, language, outcomes[found[0]]) if shrinks else outcomes[found[0]]),
            ]
    counts, excused = Counter(programs=len(seeds)), Counter[Reason]()
    for outcome in outcomes.values():
        counts += outcome.counts + Counter(faults=len(outcome.faults))
        excused += outcome.excused
    return Findings("\n".join(lines), counts, excused)


def shrunk(stage: PayingStage, language: str, outcome: Outcome) -> Outcome:
    """The same kind of fault in a smaller program."""

    def is_same(other: Outcome) -> bool:
        return any(fault.kind == outcome.faults[0].kind for fault in other.faults)

    def test(batch: list[Node]) -> list[Outcome | None]:
        played = iter(play(stage, [program for program in batch if is_valid(language, program)]))
        outcomes = [next(played) if is_valid(language, program) else None for program in batch]
        return [one if one and is_same(one) else None for one in outcomes]

    return shrink(outcome.program, test) or outcome


def outcome_text(outcome: Outcome) -> str:
    """The program, what has happened, and the faults."""
    faults = [f"{fault.claim}: {fault.kind}" for fault in outcome.faults] or ["no fault"]
    history = [f"     {line}" for line in outcome.history]
    return "\n".join([program_text(outcome.program), "The trial:", *history, *faults])
