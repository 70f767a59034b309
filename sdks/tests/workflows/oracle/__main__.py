"""Compares random programs in Crane with plain code, and exits with 1 if any differs. `.ci/oracle` starts it."""

import argparse
import sys
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from workflows.oracle.comparison import Comparison
from workflows.oracle.controls import RULES
from workflows.oracle.generator import draw
from workflows.oracle.ledger import search as ledger
from workflows.oracle.node_clock import open_site
from workflows.oracle.plain import Plain
from workflows.oracle.programs import Node, size
from workflows.oracle.report import finding_text
from workflows.oracle.shrinker import shrink
from workflows.oracle.stage import MODES
from workflows.oracle.trial import Finding

LANGUAGES = ("python", "typescript")
_BATCH = 500
_SHOWN_SEEDS = 8


def search(comparison: Comparison, programs: dict[int, Node], modes: list[str]) -> dict[int, Finding]:
    """The differences by seed. A program that differs in one mode is left out of the later ones."""
    found: dict[int, Finding] = {}
    for mode in modes:
        seeds = [seed for seed in programs if seed not in found]
        findings = comparison.compare([programs[seed] for seed in seeds], mode)
        first = {seed: finding for seed, finding in zip(seeds, findings, strict=True) if finding}
        for seed, confirmed in zip(first, comparison.confirm(list(first.values()), mode), strict=True):
            if confirmed:
                found[seed] = confirmed
                print(f"differs: seed {seed}, {mode}: {confirmed.difference}")
            else:
                print(f"not counted, since it did not recur: seed {seed}, {mode}: {first[seed].difference}")
    return found


def shrunk(comparison: Comparison, finding: Finding) -> Finding:
    """The same kind of difference in a smaller program."""

    def same(found: Finding | None) -> Finding | None:
        return found if found and found.difference.kind == finding.difference.kind else None

    small = shrink(finding.trace.program, lambda batch: list(map(same, comparison.compare(batch, finding.mode))))
    return (small and same(comparison.confirm([small], finding.mode)[0])) or finding


def report(comparison: Comparison, language: str, found: dict[int, Finding], shrinks: bool) -> None:
    """Prints each kind of difference with its seeds, and with the smallest of its programs."""
    kinds: defaultdict[str, list[int]] = defaultdict(list)
    for seed in sorted(found, key=lambda seed: (size(found[seed].trace.program), seed)):
        kinds[found[seed].difference.kind].append(seed)

    def example(seeds: list[int]) -> Finding:
        return shrunk(comparison, found[seeds[0]]) if shrinks else found[seeds[0]]

    with ThreadPoolExecutor(len(kinds) or 1) as threads:
        for (kind, seeds), finding in zip(kinds.items(), threads.map(example, kinds.values()), strict=True):
            print(f"\n== {language}: {kind} ({len(seeds)}); seeds {', '.join(map(str, seeds[:_SHOWN_SEEDS]))}")
            sizes = f"{size(finding.trace.program)} of {size(found[seeds[0]].trace.program)} parts"
            print(f"With {sizes}, from --language {language} --mode {finding.mode} --seed {seeds[0]} --programs 1")
            print(finding_text(finding))


def check(language: str, seeds: range, modes: list[str], without: str, shrinks: bool) -> bool:
    """Whether all programs of a language agree."""
    with ExitStack() as stack:
        site, clock = open_site(language, stack)
        plain = stack.enter_context(closing(Plain(language)))
        comparison = stack.enter_context(closing(Comparison(site, plain, modes, without, clock)))
        found: dict[int, Finding] = {}
        for done in range(0, len(seeds), _BATCH):
            batch = seeds[done : done + _BATCH]
            found |= search(comparison, {seed: draw(seed, plain) for seed in batch}, modes)
            print(f"{language}: {len(found)} of {done + len(batch)} programs differ")
        report(comparison, language, found, shrinks)
        return not found


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/oracle PROGRAM", description=__doc__)
    parser.add_argument("--programs", type=int, default=200, help="how many in each language")
    parser.add_argument("--seed", type=int, default=1, help="that of the first program; the others count on from it")
    parser.add_argument("--language", choices=LANGUAGES, action="append", help="only this one")
    parser.add_argument("--mode", choices=MODES, action="append", help="only this one")
    parser.add_argument("--ledger", action="store_true", help="let the programs pay, and look for second payments")
    parser.add_argument(
        "--also-ledger", type=int, default=0, metavar="N", help="then do that briefly: N replayed programs"
    )
    rules = RULES | ledger.CONTROLS
    parser.add_argument("--without", choices=rules, default="", help="switch this rule off, to see the oracle object")
    parser.add_argument("--no-shrink", action="store_true", help="print the programs as they were found")
    given = parser.parse_args()
    if given.without in ledger.CONTROLS and not given.ledger:
        parser.error(f"--without {given.without} needs --ledger")
    if given.ledger and "killed" in (given.mode or ()):
        parser.error("--ledger has no mode killed, since its deployments kill the worker in the other two")
    languages, shrinks = given.language or LANGUAGES, not given.no_shrink
    seeds = range(given.seed, given.seed + given.programs)
    if given.ledger:
        return 0 if ledger.check(languages, seeds, given.mode or ledger.MODES, given.without, shrinks) else 1
    agrees = [check(language, seeds, given.mode or list(MODES), given.without, shrinks) for language in languages]
    if paying := range(given.seed, given.seed + given.also_ledger):
        agrees.append(ledger.check(languages, paying, ["replayed"], given.without, shrinks))
    return 0 if all(agrees) else 1


if __name__ == "__main__":
    sys.exit(main())
