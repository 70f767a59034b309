"""Checks the blocks that pages copy from files.

    python3 .ci/pages/excerpts.py [PAGE ...]      these pages, or all

* The block after a line `<!-- from PATH -->` consists of consecutive lines of that file, which may be dedented.
* Each page of the part Build starts with such a block in Python and one in TypeScript. YAML may follow them.
"""

import re
import subprocess
import sys
from pathlib import Path
from textwrap import dedent

ROOT = Path(__file__).resolve().parents[2]
BLOCK = re.compile(r"(?ms)(?:^ *<!-- from (\S+) -->\n+)?^ *```\w*\n(.*?)^ *```")


def is_excerpt(block: str, source: str) -> bool:
    lines, count = source.splitlines(keepends=True), block.count("\n")
    return count > 0 and any(dedent("".join(lines[at : at + count])) == dedent(block) for at in range(len(lines)))


def problems(text: str, is_in_build: bool) -> list[str]:
    blocks: list[tuple[str, str]] = BLOCK.findall(text)
    found = [
        f"the block that starts with {block.strip()[:50]!r} is not in {path}; copy it again"
        for path, block in blocks
        if path and not ((ROOT / path).is_file() and is_excerpt(block, (ROOT / path).read_text()))
    ]
    if re.search(r"(?m)^ *<!-- from ", BLOCK.sub("", text)):
        found.append("a line `<!-- from PATH -->` has no block after it")
    if is_in_build and [Path(path).suffix for path, _ in blocks[:2]] != [".py", ".mts"]:
        found.append("its first two blocks must be `<!-- from PATH -->` a file in Python, and one in TypeScript")
    return found


def control() -> None:
    def copied(lines: str) -> str:
        return f"<!-- from .ci/pages/excerpts.py -->\n```python\n{lines}\n```\n"

    good = copied("import re\nimport subprocess")
    assert not problems(good + copied("def copied(lines: str) -> str:"), False)
    for broken in (copied("import re\nimport sys"), copied("import r"), good.replace("-->", "-->\nText")):
        assert problems(broken, False), f"not noticed: {broken}"
    assert problems(good * 2, True), "not noticed: a page without TypeScript"


def main(pages: list[str]) -> None:
    control()
    part = (ROOT / "docs/SUMMARY.md").read_text().partition("\n# Build\n")[2].partition("\n# ")[0]
    build = {f"docs/{name}" for name in re.findall(r"\(([\w-]+\.md)\)", part)}
    assert build, "docs/SUMMARY.md has no part Build"
    pages = pages or subprocess.check_output(["git", "ls-files", "*.md"], cwd=ROOT, text=True).split()
    if errors := [f"{page}: {text}" for page in pages for text in problems((ROOT / page).read_text(), page in build)]:
        sys.exit("\n".join(errors))
    print(f"excerpts of {len(pages)} pages")


main(sys.argv[1:])
