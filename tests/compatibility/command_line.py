"""The surface of the command line, read from --help: commands, arguments, flags, choices and variables."""

import re
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

from tree import REQUIRED, Tree, leaves, marked

Help = Callable[[Sequence[str]], str]

_SECTION = re.compile(r"^(\w[\w ]*):\n((?:(?: .*)?\n)*)", re.MULTILINE)
_ENTRY = re.compile(r"^(?= {2}[-<\[]| {6}--)", re.MULTILINE)
_FLAG = re.compile(r" +(?:(-\w), )?(--?[\w-]+)(?:[ =]?(\[?)=?<)?")
# Such as <--status <STATUS>|--paused>, of which one must be given.
_GROUP = re.compile(r"<(?:[^<>|]|<[^<>]*>)*\|(?:[^<>]|<[^<>]*>)*>")
_VARIABLE = re.compile(r"\bCRANE_[A-Z_]+|(?<=\[env: )\w+")


def help_of(program: Path) -> Help:
    """Returns a function that gets the help of a command."""
    return lambda command: subprocess.check_output([program, *command, "--help"], text=True, env={})


def surface(help_text: Help, command: tuple[str, ...] = ()) -> Tree:
    """Returns the tree of a command and of all below it."""
    text = help_text(command)
    usage = text.partition("Usage: ")[2].partition("\n")[0]
    # What the usage has outside of square brackets must be given.
    usage, groups = _GROUP.subn("", usage)
    demanded = re.sub(r"\[[^]]*\]", "", usage).split()
    own: Tree = {f"{REQUIRED} one of group {n + 1}": leaves(REQUIRED) for n in range(groups)}
    tree: Tree = {" ".join(("crane", *command)): own}
    for title, body in _SECTION.findall(text):
        if title.lower().endswith("commands"):
            own["a command"] = marked({}, "<COMMAND>" in demanded)
            for name in re.findall(r"^  (?!help\b)([a-z][\w-]*)", body, re.MULTILINE):
                tree |= surface(help_text, (*command, name))
            continue
        for position, entry in enumerate(_ENTRY.split(body)[1:], 1):
            if flag := _FLAG.match(entry):
                short, name, bracket = flag.groups()
                facts = [short] if short else []
                own[name] = marked(_values(entry) | leaves(*facts) | _arity(bracket), name in demanded)
            elif title == "Arguments":
                placeholder = entry.split()[0]
                facts = ["repeated"] if placeholder.endswith("...") else []
                own[f"argument {position}"] = marked(_values(entry) | leaves(*facts), placeholder.startswith("<"))
    return tree


def _arity(bracket: str | None) -> Tree:
    return leaves(*{None: ["alone"], "[": ["alone", "with a value"], "": ["with a value"]}[bracket])


def _values(entry: str) -> Tree:
    choices = re.findall(r"^ +- ([\w.-]+)(?::|$)", entry.partition("Possible values:")[2], re.MULTILINE)
    for listed in re.findall(r"\[possible values: ([^]]*)\]", entry):
        choices += re.findall(r"[^,\s]+", listed)
    return leaves(*(f"={choice}" for choice in choices), *(f"${name}" for name in _VARIABLE.findall(entry)))
