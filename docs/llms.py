#!/usr/bin/env python3
"""A renderer for mdbook. It adds llms.txt (see llmstxt.org) and a Markdown copy of each page to the HTML book."""

import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# Code, tables, lists, headings, comments and images.
NOT_PROSE = re.compile(r"(?ms)^```.*?^```$|^(?:[|#<!]|[*-] | )[^\n]*")


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    """Yields the chapters that have a page, at any depth."""
    for chapter in (item["Chapter"] for item in items if "Chapter" in item):
        if chapter["path"]:
            yield chapter
        yield from chapters(chapter["sub_items"])


def description(page: str) -> str:
    """Returns the first sentences of a page, until they have 80 characters or their paragraph ends."""
    paragraph = NOT_PROSE.sub("", page).strip().partition("\n\n")[0]
    text = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", " ".join(paragraph.split()))
    return re.sub(r"^(.{80,}?\.) .*", r"\1", text).rstrip(".:") + "."


def index(title: str, items: list[Any]) -> Iterator[str]:
    """Yields the lines of llms.txt. The items after the separator are the files that book.py has added."""
    introduction, *listed = items[: items.index("Separator")]
    yield f"# {title}\n\n> {description(introduction['Chapter']['content'])}"
    for item in listed:
        if "PartTitle" in item:
            yield f"\n## {item['PartTitle']}\n"
        for chapter in chapters([item]):
            yield f"- [{chapter['name']}]({chapter['path']}): {description(chapter['content'])}"


def main() -> None:
    context = json.load(sys.stdin)
    # mdbook calls its renderers in alphabetical order, so that directory is complete.
    html = Path(context["destination"]).with_name("html")
    items = context["book"]["items"]
    for chapter in chapters(items):
        (html / chapter["path"]).write_text(chapter["content"])
    (html / "llms.txt").write_text("\n".join(index(context["config"]["book"]["title"], items)) + "\n")


main()
