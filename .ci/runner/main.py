"""The command line of .ci/run."""

import argparse
import sys

import report
import table
from table import PARTS, SHORT, Step, TableError, UnknownNameError


def choose(steps: dict[str, Step], names: list[str], is_long: bool) -> list[Step]:
    for name in names:
        if is_long and name not in PARTS:
            raise UnknownNameError("part", name, PARTS)
        if not is_long and name in PARTS and name not in steps:
            raise TableError(f"{name} is a part of the long checks; use --long {name}")
    if is_long:
        return table.with_needs(steps, table.of_tiers(steps, names or PARTS))
    return table.with_needs(steps, names or table.of_tiers(steps, [SHORT]))


def main() -> None:
    parser = argparse.ArgumentParser(".ci/run", description="Runs the checks that every change must pass.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these steps, or with --long these parts")
    parser.add_argument("--long", action="store_true", help="run the long checks instead; all parts take hours")
    parser.add_argument("--list", action="store_true", help="print the steps, with their tiers and usual times")
    arguments = parser.parse_args()
    steps = table.read()
    chosen = choose(steps, arguments.names, arguments.long)
    if arguments.list:
        for step in chosen if arguments.names or arguments.long else steps.values():
            print(f"{step.name:22}{step.tier:12}{step.seconds:5} s")
        return
    report.prepare_environment()
    if arguments.long:
        report.draw_seeds()
    sys.exit(not report.run(chosen))


if __name__ == "__main__":
    try:
        main()
    except TableError as error:
        sys.exit(f"error: {error}")
