"""A preprocessor for mdbook. It adds the files of the repository that pages link to, and refuses broken links."""

import json
import os
import re
import sys
from pathlib import Path

DOCS = Path(__file__).resolve().parent
ROOT = DOCS.parent
CODE = r"(?ms)^(`{3,})[^\n]*\n.*?^\1$"


def place(file):
    """Returns the path of a file in the book."""
    path = file.relative_to(DOCS) if file.is_relative_to(DOCS) else "repository" / file.relative_to(ROOT)
    return path if path.suffix in (".md", ".png") else Path(f"{path}.md")


def content(file):
    """Returns a file or a directory as Markdown."""
    if file.suffix == ".md":
        return file.read_text()
    title = f"# {file.relative_to(ROOT)}\n\n"
    if file.is_dir():
        entries = [entry for entry in sorted(file.iterdir()) if entry.is_file() or (entry / "README.md").exists()]
        return title + "".join(f"* [{entry.name}]({file.name}/{entry.name})\n" for entry in entries)
    return f"{title}````{file.suffix[1:]}\n{file.read_text()}\n````\n"


def anchors(file):
    headings = re.findall(r"(?m)^#+ (.*)", re.sub(CODE, "", content(file)))
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def relink(file, pages, errors):
    """Returns a page with links that work in the book, and appends their new targets to `pages`."""

    def replace(link):
        if not link[2] or re.match(r"\w+:", link[2]):
            return link[0]
        path, mark, anchor = link[2].partition("#")
        target = (file.parent / path).resolve() if path else file
        if (target / "README.md").exists():
            target /= "README.md"
        if not target.exists() or (anchor and anchor not in anchors(target)):
            errors.append(f"{file.relative_to(ROOT)}: broken link {link[2]}")
        elif target not in pages and target.suffix != ".png":
            pages.append(target)
        return f"]({os.path.relpath(place(target), place(file).parent)}{mark}{anchor})"

    return re.sub(CODE + r"|`[^`\n]*`|\]\(([^)\s]+)\)", replace, content(file))


def chapter(name, path):
    return dict(name=name, path=path, source_path=path, content="", number=None, sub_items=[], parent_names=[])


def listed(items):
    """Yields the file and the chapter of each page in SUMMARY.md, at any depth."""
    for entry in (item["Chapter"] for item in items if "Chapter" in item):
        if entry["path"]:
            yield (DOCS / entry["path"]).resolve(), entry
        yield from listed(entry["sub_items"])


def main():
    _, book = json.load(sys.stdin)
    chapters = dict(listed(book["items"]))
    # mdbook would write a page from outside of docs/ to a place outside of the book.
    for file, entry in chapters.items():
        entry["path"] = entry["source_path"] = str(place(file))
    pages, appendix = list(chapters), chapter("Files of the repository", None) | {"number": [len(chapters)]}
    unlisted = set(DOCS.rglob("*.md")) - {DOCS / "SUMMARY.md", *pages}
    errors = [f"add {file.relative_to(DOCS)} to SUMMARY.md" for file in unlisted]
    for file in pages:
        if file not in chapters:
            number = [*appendix["number"], len(chapters)]
            chapters[file] = chapter(str(file.relative_to(ROOT)), str(place(file))) | {"number": number}
            appendix["sub_items"].append({"Chapter": chapters[file]})
        chapters[file]["content"] = relink(file, pages, errors)
    if errors:
        sys.exit("\n".join(errors))
    appendix["sub_items"].sort(key=lambda item: item["Chapter"]["name"])
    book["items"] += ["Separator", {"Chapter": appendix}]
    json.dump(book, sys.stdout)


# With arguments, mdbook only asks whether a renderer is supported.
if len(sys.argv) == 1:
    main()
