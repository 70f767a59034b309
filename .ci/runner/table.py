"""Reads steps.toml, and chooses steps from it."""

import tomllib
from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TABLE = ROOT / ".ci/steps.toml"
SHORT = "short"
SETUP = "setup"
PARTS = (
    "soaks",
    "simulation",
    "crashes",
    "ledger",
    "races",
    "upgrades",
    "clients",
    "hosts",
    "packages",
    "portability",
    "benchmarks",
)


@dataclass(frozen=True)
class Step:
    """A row of the table, whose first lines explain the fields."""

    name: str
    tier: str
    seconds: int
    run: str
    cores: int = 1
    needs: list[str] = field(default_factory=list[str])


class TableError(Exception):
    """The table, or a choice from it, is wrong."""


class UnknownNameError(TableError):
    """No step or part has this name."""

    def __init__(self, kind: str, name: str, known: Iterable[str]) -> None:
        known = list(known)
        hint = "".join(f" did you mean {close}?" for close in get_close_matches(name, known, 1))
        super().__init__(f"there is no {kind} {name!r};{hint} the {kind}s are: {', '.join(known)}")


def read(path: Path = TABLE) -> dict[str, Step]:
    """Returns the steps in the order of the table."""
    steps: dict[str, Step] = {}
    for name, row in tomllib.loads(path.read_text())["steps"].items():
        try:
            step = Step(name, **row)
        except TypeError as error:
            raise TableError(f"the step {name!r} in {path} has wrong fields: {error}") from error
        if step.tier not in (tiers := (SHORT, SETUP, *PARTS)):
            raise UnknownNameError("tier", step.tier, tiers)
        for need in step.needs:
            if need not in steps:
                raise UnknownNameError("earlier step", need, steps)
        steps[name] = step
    return steps


def of_tiers(steps: dict[str, Step], tiers: Collection[str]) -> list[str]:
    return [step.name for step in steps.values() if step.tier in tiers]


def with_needs(steps: dict[str, Step], names: Iterable[str]) -> list[Step]:
    """Returns the named steps and all that they need, in the order of the table."""
    chosen = set(names)
    for name in chosen - steps.keys():
        raise UnknownNameError("step", name, steps)
    for step in reversed(steps.values()):
        if step.name in chosen:
            chosen.update(step.needs)
    return [step for step in steps.values() if step.name in chosen]
