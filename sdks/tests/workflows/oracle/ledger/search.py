"""Plays the programs of many seeds, and reports each kind of fault with one shrunk program."""

from collections import defaultdict
from contextlib import closing

from workflows.oracle.ledger.programs import draw
from workflows.oracle.ledger.trial import Outcome, PayingStage, play
from workflows.oracle.node_clock import NodeClock
from workflows.oracle.programs import Node, is_valid, size
from workflows.oracle.report import program_text
from workflows.oracle.shrinker import shrink
from workflows.sites import Site

MODES = ("undisturbed", "replayed")
"""A deployment kills the worker in both."""
CONTROLS = {"safeguards": "the steps that pay have no options"}
"""A rule that only the ledger's worker can switch off, and what happens without it."""

_BATCH = 60
_SHOWN_SEEDS = 8


def check(site: Site, clock: NodeClock, seeds: range, mode: str, without: str, shrinks: bool) -> bool:
    """Whether the books of all programs are in order."""
    language, outcomes = site.language, dict[int, Outcome]()
    with closing(PayingStage(site, mode, without, clock)) as stage:
        kinds: defaultdict[str, list[int]] = defaultdict(list)
        for done in range(0, len(seeds), _BATCH):
            batch = seeds[done : done + _BATCH]
            outcomes |= zip(batch, play(stage, [draw(seed, language) for seed in batch]), strict=True)
        for seed in sorted(outcomes, key=lambda seed: size(outcomes[seed].program)):
            if fault := outcomes[seed].fault:
                kinds[fault.kind].append(seed)
        requests = sum(outcome.requests for outcome in outcomes.values())
        repeats = sum(outcome.second_payments for outcome in outcomes.values())
        faults = f"{sum(map(len, kinds.values()))} of {len(seeds)} programs have a fault"
        print(f"{language}, {mode}: {faults}; {requests} requests to pay, {repeats} second payments")
        if stalled := [seed for seed, outcome in outcomes.items() if outcome.has_stalled]:
            print(f"not counted, but left open without a question ({len(stalled)}): seeds {stalled[:_SHOWN_SEEDS]}")
        for kind, found in kinds.items():
            example = shrunk(stage, language, outcomes[found[0]]) if shrinks else outcomes[found[0]]
            print(f"\n== {language}: {kind} ({len(found)}); seeds {', '.join(map(str, found[:_SHOWN_SEEDS]))}")
            print(f"From --ledger --language {language} --mode {mode} --seed {found[0]} --programs 1")
            print(outcome_text(example))
    return requests > 0 and not kinds


def shrunk(stage: PayingStage, language: str, outcome: Outcome) -> Outcome:
    """The same kind of fault in a smaller program."""

    def is_same(other: Outcome) -> bool:
        return bool(other.fault and outcome.fault and other.fault.kind == outcome.fault.kind)

    def test(batch: list[Node]) -> list[Outcome | None]:
        played = iter(play(stage, [program for program in batch if is_valid(language, program)]))
        outcomes = [next(played) if is_valid(language, program) else None for program in batch]
        return [one if one and is_same(one) else None for one in outcomes]

    return shrink(outcome.program, test) or outcome


def outcome_text(outcome: Outcome) -> str:
    """The program, what has happened, and the fault."""
    fault = f"{outcome.fault.claim}: {outcome.fault.kind}" if outcome.fault else "no fault"
    return "\n".join([program_text(outcome.program), "The trial:", *(f"     {one}" for one in outcome.history), fault])
