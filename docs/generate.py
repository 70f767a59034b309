"""Writes the tables of the pages in PAGES from the comments, constants and strings of the source.

    python3 docs/generate.py [--check]

In these pages, a line `<!-- KIND: PATTERN ... -->` is followed by a table of that kind. Each row goes to the table with
the longest pattern that matches its name. The name of a limit is `FILE.CONSTANT`. The text around the tables stays.
python_reference.py writes the signatures in the reference of the Python SDK.
"""

import math
import re
import subprocess
import sys
from collections.abc import Callable, Iterator
from fnmatch import fnmatchcase
from pathlib import Path

import python_reference

ROOT = Path(__file__).resolve().parents[1]
CORE = ROOT / "crates/core/src"
NAMES = ("events.md", "thread-reference.md", "metrics.md", "limits.md", "workflows-python-reference.md")
PAGES = [ROOT / "docs" / name for name in NAMES]
TABLE = re.compile(r"(?m)^<!-- (?!python)(\w+): (.*) -->\n(?:\n?\|.*\n)*")
SIZES = {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1}
TIMES = {"days": 86_400, "hours": 3_600, "minutes": 60, "seconds": 1}
# The name and the cells of each row.
Rows = Iterator[tuple[str, list[str]]]


def find(pattern: str, source: str) -> str:
    if not (found := re.search(pattern, source, re.DOTALL)):
        sys.exit(f"docs/generate.py finds no {pattern!r} in the source; adapt it")
    return found[1]


def summary(comment: str) -> str:
    """Returns the first paragraph of a doc comment."""
    lines = (line.strip().removeprefix("///").strip() for line in comment.splitlines() if "///" in line)
    return "\n".join(lines).partition("\n\n")[0].replace("\n", " ")


def members(body: str) -> Iterator[tuple[str, str, str]]:
    """Yields the comments and attributes, the name and the rest of each field or variant in a declaration's body."""
    indent = find(r"^( *)", body)
    member = re.compile(
        rf"(?m)((?:{indent}(?:///|#\[).*\n)+){indent}(?:pub |pub\(crate\) |r#)*(\w+)(.*\n(?:{indent}[ }}].*\n)*)\n?"
    )
    if unread := member.sub("", body):
        sys.exit(f"docs/generate.py cannot read this member, which may lack its comment:\n{unread}")
    for found in member.finditer(body):
        yield found[1], found[2], found[3]


def declaration(name: str, *files: Path) -> str:
    return find(rf"\npub (?:struct|enum) {name} {{\n(.*?\n)}}", "".join(file.read_text() for file in files))


def shown_fields(body: str) -> Iterator[tuple[str, str]]:
    """Yields the name in JSON and the comments and attributes of each field that users see."""
    for head, name, _ in members(body):
        renamed = re.search(r'rename = "(\w+)"', head)
        if not (name := renamed[1] if renamed else name).startswith("_") and "serde(skip)" not in head:
            yield name, head


def fields() -> Rows:
    for name, head in shown_fields(declaration("Event", ROOT / "crates/api-types/src/event.rs")):
        yield name, [f"`{name}`", summary(head)]


def events() -> Rows:
    added = members(declaration("AddedEvent", CORE / "event/added.rs"))
    for head, variant, rest in [*members(declaration("Event", CORE / "event.rs")), *added]:
        if rest.startswith("("):
            structs = [*CORE.glob("event/*.rs"), CORE / "approvers.rs", CORE / "replay.rs", CORE / "model/grounds.rs"]
            structs += [CORE / "concurrency/thread.rs", CORE / "tool/approval.rs", CORE / "approvers/people.rs"]
            body = declaration(find(r"(\w+)>?\)", rest), *structs)
        else:
            body = "".join(rest.splitlines(keepends=True)[1:-1])
        data = (f"`{name}`" + "?" * ("skip_serializing_if" in about) for name, about in shown_fields(body))
        name = re.sub(r"(?<=.)(?=[A-Z])", "_", variant).lower()
        yield name, [f"`{name}`", ", ".join(data), summary(head)]


def errors() -> Rows:
    source = find(r"\nimpl ErrorKind {(.*?)\n}", (CORE / "tool.rs").read_text())
    retried = re.findall(r"Self::(\w+)", find(r"fn is_retryable(.*?)=> true", source))
    kinds = members(declaration("ErrorKind", CORE / "tool.rs"))
    for head, variant, _ in sorted(kinds, key=lambda kind: kind[1] not in retried):
        name = find(rf'Self::{variant} => "(\w+)"', source)
        yield name, [f"`{name}`", "yes" if variant in retried else "no", summary(head)]


def metrics() -> Rows:
    search = ["git", "grep", "-lE", r"describe_(counter|gauge|histogram)!", "*.rs"]
    for file in subprocess.check_output(search, cwd=ROOT, text=True).split():
        source = (ROOT / file).read_text().partition("#[cfg(test)]\nmod tests {")[0]
        for constant, name in re.findall(r'const (\w+): &str = ("crane_\w+")', source):
            source = re.sub(rf"(describe_\w+!\(\s*){constant}\b", rf"\1{name}", source)
        if unread := re.search(r'describe_\w+!\(\s*(?!"crane_|\*name,)\S.*', source):
            sys.exit(f"{file}: docs/generate.py cannot read the name in {unread[0]}")
        for name, text in re.findall(r'\(\s*"(crane_\w+)",\s*(?:Unit::\w+,\s*)?"([^"]*)",?\s*\)', source):
            meaning, _, labels = re.sub(r"\\\n *", "", text).partition(" Labels: ")
            labels = re.sub(r"(\w+)( \(.*?\))?", r"`\1`\2", labels.removesuffix("."))
            yield name, [f"`{name}`", labels, meaning]


def amount(name: str, value: str) -> str:
    """Returns the value of a Rust constant with its unit."""
    seconds = re.fullmatch(r"Duration::from_secs\((.*)\)", value)
    product, _, shift = (seconds[1] if seconds else value).partition(" << ")
    if not re.fullmatch(r"[\d_]+( \* [\d_]+)*", product):
        sys.exit(f"docs/generate.py cannot read the value of {name}: {value}")
    number = math.prod(map(int, product.split(" * "))) << int(shift or 0)
    if units := TIMES if seconds else SIZES if name.lower().endswith("_bytes") else None:
        # A time reads better as 24 hours than as 1 days.
        unit = next(unit for unit, size in units.items() if number % size == 0 and not (seconds and number == size > 1))
        return f"{number // units[unit]:,} {unit}"
    return f"{number:,}" + " characters" * name.endswith("_CHARS")


def settings() -> Rows:
    defaults = find(r"impl Default for Limits(.*)", (CORE / "limits.rs").read_text())
    for head, name, rest in members(declaration("Limits", CORE / "limits.rs")):
        if re.match(r": u(size|\d+),", rest):
            yield name, [f"`limits.{name}`", amount(name, find(rf" {name}: (.*?),", defaults)), summary(head)]


def limits() -> Rows:
    for file in [CORE / "limits.rs", *sorted(CORE.glob("limits/*.rs"))]:
        source = file.read_text()
        found = re.findall(r"(?m)^(/// Limit: .*\n(?:///.*\n)*)pub const (\w+): .* = (.*);", source)
        if len(found) != source.count("/// Limit:"):
            sys.exit(f"{file}: each comment that starts with `Limit:` needs a constant of one line after it")
        for head, name, value in found:
            yield f"{file.stem}.{name}", [summary(head).removeprefix("Limit: ").removesuffix("."), amount(name, value)]


KINDS: dict[str, tuple[Callable[[], Rows], list[str]]] = {
    "fields": (fields, ["field", "meaning"]),
    "events": (events, ["type", "`data`", "meaning"]),
    "errors": (errors, ["kind", "retried", "meaning"]),
    "metrics": (metrics, ["metric", "labels", "meaning"]),
    "settings": (settings, ["setting", "default", "what it limits"]),
    "limits": (limits, ["what is limited", "at most"]),
}


def generated(page: str) -> str:
    """Returns a page with all of its tables up to date."""
    rows: dict[str, dict[str, list[list[str]]]] = {}
    for kind, patterns in TABLE.findall("".join(file.read_text() for file in PAGES)):
        if f"<!-- {kind}: " in page:
            rows.setdefault(kind, {}).update({pattern: [] for pattern in patterns.split()})
    for kind, by_pattern in rows.items():
        for name, cells in KINDS[kind][0]():
            if not (matching := [pattern for pattern in by_pattern if fnmatchcase(name, pattern)]):
                sys.exit(f"no table takes {name}; add a pattern to a line `<!-- {kind}: ... -->` in docs/")
            by_pattern[max(matching, key=len)].append(cells)
        if unused := [pattern for pattern, taken in by_pattern.items() if not taken]:
            sys.exit(f"no {kind} match {unused}; remove these patterns")

    def table(marker: re.Match[str]) -> str:
        kind, patterns = marker.groups()
        titles = KINDS[kind][1]
        lines = [titles, ["---"] * len(titles), *(cells for key in patterns.split() for cells in rows[kind][key])]
        return f"<!-- {kind}: {patterns} -->\n\n" + "".join(f"| {' | '.join(cells)} |\n" for cells in lines)

    return python_reference.generated(TABLE.sub(table, page))


def main(is_check: bool) -> None:
    for file in PAGES:
        page = file.read_text()
        if not is_check:
            file.write_text(generated(page))
        elif generated(page) != page:
            sys.exit(f"docs/{file.name} is out of date; run `python3 docs/generate.py`")
        else:
            # The negative control: an edited row does not stay.
            edited = re.sub(r"( --- \|\n\||-->\n\*) `", r"\g<0>x", page, count=1)
            assert generated(edited) != edited, f"not noticed: an edit of {file.name}"


main(sys.argv[1:] == ["--check"])
