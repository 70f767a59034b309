"""Keeps the README short, and prints the size of the manual."""

import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
README_LINES = 130


def main() -> None:
    pages = [page.read_bytes() for page in (ROOT / "docs").glob("*.md") if page.name != "SUMMARY.md"]
    sizes = [len(text) for text in pages if b"<!-- docs/generate.py " not in text]
    print(f"{len(sizes)} written pages with {sum(sizes):,} bytes")
    if (lines := (ROOT / "README.md").read_text().count("\n")) > README_LINES:
        sys.exit(f"README.md has {lines} lines; cut it to {README_LINES}")


main()
