"""Checks the addresses of pages that are used outside of the built book.

    python3 .ci/pages/addresses.py BOOK

* Each page and heading in docs/ that any file of the repository names exists. docs/crane.toml omits the folder.
* Each page of a release exists or has a redirect, and each redirect leads to a page and a heading that exist.
"""

import subprocess
import sys
import tomllib
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BOOK = Path(sys.argv[1])
PAGE = r"[a-z0-9/-]+\.md(#[a-z0-9_-]+)?"


def git(*arguments: str) -> list[str]:
    return subprocess.check_output(["git", *arguments], cwd=ROOT, text=True).splitlines()


def exists(address: str) -> bool:
    """Returns whether the book has a page, and not just a redirect. Only pages have a copy in Markdown."""
    path, _, anchor = address.partition("#")
    page = (BOOK / path).with_suffix(".html")
    return page.with_suffix(".md").is_file() and (not anchor or f' id="{anchor}"' in page.read_text())


def broken_mentions(mentions: list[str]) -> list[str]:
    """Takes lines `FILE:ADDRESS`."""
    return [f"{line} does not exist" for line in mentions if not exists(line.partition(":")[2].removeprefix("docs/"))]


def broken_redirects(redirects: dict[str, str], released: set[str]) -> list[str]:
    broken = [f"{old} leads to {new}, which does not exist" for old, new in redirects.items() if not exists(new)]
    gone = (
        f"/{Path(page).relative_to('docs').with_suffix('.html')}" for page in released if not (ROOT / page).exists()
    )
    return broken + [f"add a redirect for {page}" for page in gone if page not in redirects]


def main() -> None:
    for address in ("missing.md", "limits.md#missing", "undo.md"):
        assert broken_mentions([f"file:docs/{address}"]), f"not noticed: {address}"
        assert broken_redirects({"/old.html": address}, set()), f"not noticed: a redirect to {address}"
    assert broken_redirects({}, {"docs/GONE.md"}), "not noticed: a page without a redirect"

    mentions = git("grep", "-oIE", f"docs/{PAGE}") + git("grep", "-oE", PAGE, "docs/crane.toml")
    redirects = tomllib.loads((ROOT / "docs/book.toml").read_text())["output"]["html"]["redirect"]
    releases = (ROOT / "tests/compatibility/releases.txt").read_text().split()
    files = {file for release in releases for file in git("ls-tree", "-r", "--name-only", release, "docs")}
    released = {file for file in files if file.endswith(".md")}
    errors = broken_mentions(mentions) + [f"docs/book.toml: {text}" for text in broken_redirects(redirects, released)]
    if errors:
        sys.exit("\n".join(sorted(set(errors))))
    print(f"{len(mentions)} mentions of pages, {len(redirects)} redirects")


main()
