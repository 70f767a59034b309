"""Keeps the README and each written page of the manual short, and prints the size of the manual."""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
README_LINES = 130
PAGE_BYTES = 12_500
LONGER_PAGES = {"upgrade.md": 16_000}


def problems(readme_lines: int, sizes: dict[str, int]) -> list[str]:
    found = [f"README.md has {readme_lines} lines; cut it to {README_LINES}"] * (readme_lines > README_LINES)
    for name, size in sizes.items():
        if size > (most := LONGER_PAGES.get(name, PAGE_BYTES)):
            found.append(f"docs/{name} has {size:,} bytes; cut it to {most:,}")
    return found


def main() -> None:
    assert len(problems(131, {"a.md": 12_501, "b.md": 12_500, "upgrade.md": 16_001})) == 3, "not noticed: long pages"
    pages = {page.name: page.read_bytes() for page in (ROOT / "docs").glob("*.md") if page.name != "SUMMARY.md"}
    sizes = {name: len(text) for name, text in pages.items() if b"<!-- docs/generate.py " not in text}
    print(f"{len(sizes)} written pages with {sum(sizes.values()):,} bytes")
    if errors := problems((ROOT / "README.md").read_text().count("\n"), sizes):
        sys.exit("\n".join(errors))


main()
