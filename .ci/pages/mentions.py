"""Checks that the subcommands and options of each `crane ...` in the text of the pages exist, according to --help."""

import re
import shlex
import subprocess
import sys
from functools import cache
from itertools import takewhile
from pathlib import Path

from blocks import BLOCK


@cache
def help_of(*command):
    """Returns the help of a command, or an empty string if it does not exist."""
    return subprocess.run([*command, "--help"], capture_output=True, text=True).stdout


def mentions(text):
    spans = (" ".join(span.split()) for span in re.findall(r"`([^`]+)`", BLOCK.sub("", text)))
    return [found[1] for span in spans if (found := re.search(r"(?:^| )(crane(?:-runtime)? .*)", span))]


def unknown_word(mention):
    """Returns the first subcommand or option that does not exist. It does not check values and arguments."""
    command = ["crane"]
    words = (word.strip("[]") for word in shlex.split(mention)[1:])
    for word in takewhile(lambda word: word not in ("--", "|"), words):
        if option := re.match(r"--?[a-zA-Z][\w-]*", word):
            if not re.search(rf"(?m)^ {{2,6}}(-\w, )?{option[0]}(?![\w-])", help_of(*command)):
                return word
        elif re.fullmatch(r"[a-z][\w-]*", word) and re.search(r"(?mi)^(\w+ )*commands:$", help_of(*command)):
            command.append(word)
            if not help_of(*command):
                return word
    return None


def main(*pages):
    for broken in ("missing", "runs\nmissing ID", "runs list --stat", "runs show ID [--status failed]", "top -x"):
        assert any(map(unknown_word, mentions(f"Use `crane {broken}`."))), f"not noticed: {broken}"
    found = [(page, mention) for page in pages for mention in mentions(Path(page).read_text())]
    errors = [f"{page}: unknown {word} in `{mention}`" for page, mention in found if (word := unknown_word(mention))]
    if errors:
        sys.exit("\n".join(errors))
    print(f"{len(found)} mentions of crane")


main(*sys.argv[1:])
