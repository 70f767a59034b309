"""Makes text fit for a log or a terminal. Any part of it may come from a stranger or a model."""

import json
import logging
import re
import traceback
import unicodedata
from contextlib import suppress

from .redaction import hidden

_LOGGERS = ("crane", "crane.tool", "crane.workflow")
# Controls, invisible marks, halves of characters, and separators of lines.
_CONTROL_CATEGORIES = ("Cc", "Cf", "Cs", "Zl", "Zp")
# Some scripts and emojis need the two joiners.
_NOT_PLAIN = re.compile("[^ -~\n\t\u200c\u200d]")
# An indented line cannot pass for an entry of the log.
_BREAK_TO_MARGIN = re.compile(r"\n(?![ \t])")


def log_text(text: str) -> str:
    r"""The text with escapes such as `\u001b` and `\n` for all that could steer a terminal or forge an entry."""
    return _BREAK_TO_MARGIN.sub(r"\\n", _NOT_PLAIN.sub(_escape_control, text))


def log_lines(text: str) -> str:
    """Like `log_text`, for a text whose first and last line breaks are the SDK's own."""
    inner = text.strip("\n")
    return text.replace(inner, log_text(inner), 1)


def filter_loggers() -> None:
    """Has the SDK's loggers pass on only such text, and no token of the model proxy."""
    for name in _LOGGERS:
        logging.getLogger(name).addFilter(_filter)


def _escape_control(found: re.Match[str]) -> str:
    character = found[0]
    if unicodedata.category(character) not in _CONTROL_CATEGORIES:
        return character
    # As in JSON, a character outside of the basic plane has two escapes.
    return f"\\u{ord(character):04x}" if character <= "\uffff" else json.dumps(character).strip('"')


def _filter(record: logging.LogRecord) -> bool:
    """Changes only what has to change, since handlers group records by their `msg`, and read their `exc_info`."""
    # The handler reports a message that cannot be formatted.
    with suppress(Exception):
        message = record.getMessage()
        if (shown := log_text(hidden(message))) != message:
            record.msg, record.args = shown, ()
    with suppress(Exception):
        if record.exc_info and (error := record.exc_info[1]) is not None:
            _filter_traceback(record, traceback.format_exception(type(error), error, record.exc_info[2]))
    return True


def _filter_traceback(record: logging.LogRecord, pieces: list[str]) -> None:
    plain, shown = "".join(pieces), "".join(map(log_lines, _with_indented_notes(pieces)))
    if hidden(plain) != plain:
        record.exc_info = None
    if hidden(shown) != plain:
        # A formatter takes this in the place of its own text.
        record.exc_text = hidden(shown).removesuffix("\n")


def _with_indented_notes(pieces: list[str]) -> list[str]:
    """Each line of an exception's notes is a piece of its own, up to the sentence that leads to the next exception."""
    indented: list[str] = []
    is_note = False
    for piece in pieces:
        leads_on = piece.startswith("\n") and piece != "\n"
        indented.append(f"  {piece}" if is_note and not leads_on else piece)
        is_note = not leads_on and (is_note or not piece.startswith((" ", "Traceback (most recent call last):\n")))
    return indented
