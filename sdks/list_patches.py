"""Prints docs/sdk-process.md with the present tables of patches. Its input is that of TypeScript, as JSON."""

import json
import re
import sys
from pathlib import Path

from crane._patches.table import TABLE, Patch, Registration, When

PAGE = Path(__file__).parent.parent / "docs/sdk-process.md"
PHRASES = {
    When.WORKER: "while a worker serves",
    When.WORKFLOWS: "while a worker serves workflows",
    When.INSTRUMENTED: "after `instrument()`",
}

Row = tuple[list[str], str, str, bool]
"""The targets, the time, the reason, and whether the targets are replaced."""


def python_row(row: Patch | Registration) -> Row:
    if isinstance(row.when, str):
        when = row.when
    elif isinstance(row, Registration) and row.stays:
        when = PHRASES[row.when].replace("while", "once").replace("serves", "has served")
    else:
        when = ", and ".join(phrase for state, phrase in PHRASES.items() if state in row.when)
    if isinstance(row, Registration):
        return [f"`{one}`" for one in row.targets], when, row.reason, row.replaces
    paths = [f"`{path}`" for path in (*row.before, *row.around)]
    return [f"{', '.join(paths)} of {' and '.join(f'`{one}`' for one in row.modules)}"], when, row.reason, True


def table(title: str, rows: list[Row]) -> str:
    merged: dict[tuple[str, str], list[str]] = {}
    for targets, when, reason, _ in rows:
        merged.setdefault((when, reason), []).extend(targets)
    lines = [f"| {'<br>'.join(targets)} | {when} | {reason} |\n" for (when, reason), targets in merged.items()]
    return f"\n| {title} | when | why |\n|---|---|---|\n{''.join(lines)}"


def section(language: str, rows: list[Row]) -> str:
    replaced, hooks = [row for row in rows if row[3]], [row for row in rows if not row[3]]
    return f"\n## {language}\n{table('replaced function', replaced)}{table('hook', hooks)}"


def main() -> None:
    typescript: list[Row] = [
        ([f"`{one}`" for one in row["targets"]], row["when"], row["reason"], row["replaces"])
        for row in json.load(sys.stdin)
    ]
    introduction = re.split(r"(?<=-->\n)", PAGE.read_text())[0]
    print(introduction + section("Python", [*map(python_row, TABLE)]) + section("TypeScript", typescript), end="")


if __name__ == "__main__":
    main()
