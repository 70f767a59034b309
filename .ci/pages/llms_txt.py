"""Checks that the built book's llms.txt has the format of llmstxt.org, and links to a copy of each page of SUMMARY.md.

python3 .ci/pages/llms_txt.py BOOK
"""

import re
import sys
from pathlib import Path

SUMMARY = (Path(__file__).resolve().parents[2] / "docs/SUMMARY.md").read_text()
BOOK = Path(sys.argv[1])
FORMAT = re.compile(r"# Crane\n\n> \w.+\.\n(\n## \w+\n\n(- \[.+?\]\(\S+\.md\): .{10,}\.\n)+)+")


def problem(text: str) -> str | None:
    found = FORMAT.match(text)
    if rest := text[found.end() if found else 0 :]:
        return f"its format is wrong at {rest[:100]!r}; does that page start with a sentence?"
    links: dict[str, str] = dict(re.findall(r"(?m)^- \[(.+?)\]\((\S+)\):", text))
    if missing := {*re.findall(r"- \[(.+)\]\(\S+\)", SUMMARY.replace("`", ""))} - links.keys():
        return f"it lacks {missing}"
    for copy in (BOOK / path for path in links.values()):
        if not copy.is_file() or not copy.read_text().startswith("# "):
            return f"it links to {copy.name}, which is no page in Markdown"
    return None


def main() -> None:
    text = (BOOK / "llms.txt").read_text()
    if found := problem(text):
        sys.exit(f"llms.txt: {found}")
    for pattern, broken in ((r"> ", ""), (r"\(limits\.md", "(missing.md"), (r"- \[Limits.*\n", "")):
        assert problem(re.sub(pattern, broken, text, count=1)), f"not noticed: a change of {pattern}"
    print(f"{text.count('.md): ')} pages in llms.txt")


main()
