"""Checks that the source paths which the pages for contributors name in their text exist.

A path that starts with a folder of the repository's root is taken from there. Any other name of a source file or
folder, such as `fold/step.rs` or `pages/`, must be the end of some path.
"""

import re
import subprocess
import sys
from pathlib import Path, PurePosixPath

ROOT = Path(__file__).resolve().parents[2]
PAGES = ["ARCHITECTURE.md", "docs/internals/*.md", "docs/adr/*.md", "sdks/README.md"]
BLOCK = re.compile(r"(?ms)^ *```.*?^ *```")
SOURCE_ENDINGS = (".rs", ".js", ".ts", ".py", ".sql", "/")


def repository_paths() -> set[str]:
    """Returns the files that Git does not ignore, and their folders."""
    listed = subprocess.check_output(["git", "ls-files", "-coz", "--exclude-standard"], cwd=ROOT, text=True)
    files = [PurePosixPath(name) for name in listed.split("\0") if name and (ROOT / name).exists()]
    return {str(path) for file in files for path in (file, *file.parents)}


def missing(text: str, paths: set[str]) -> list[str]:
    """Returns the paths in the code spans of a page that do not exist."""

    def is_missing(span: str) -> bool:
        path = span.removesuffix("/")
        if "/" in span and span.partition("/")[0] in paths:
            return path not in paths
        return span.endswith(SOURCE_ENDINGS) and not any(f"/{known}".endswith(f"/{path}") for known in paths)

    spans = re.findall(r"`([^`]+)`", BLOCK.sub("", text))
    return [span for span in spans if re.fullmatch(r"[\w.-][\w./-]*", span) and is_missing(span)]


def main() -> None:
    paths = repository_paths()
    for broken in ("crates/missing", "src/plan.rs", "no_such_file.rs", "run/no_such_folder/"):
        assert missing(f"See `{broken}`.", paths), f"not noticed: {broken}"
    pages = [page for pattern in PAGES for page in sorted(ROOT.glob(pattern))]
    errors = [
        f"{page.relative_to(ROOT)}: {path} does not exist"
        for page in pages
        for path in missing(page.read_text(), paths)
    ]
    if errors:
        sys.exit("\n".join(errors))
    print(f"source paths of {len(pages)} pages")


main()
