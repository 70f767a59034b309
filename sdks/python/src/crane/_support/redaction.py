"""Keeps passwords, control characters and the token in an address of the model proxy out of errors and logs."""

import functools
import logging
import re

_TOKEN = re.compile(r"(?<=/proxy/)[0-9a-f]{32}\.[\w-]*")
# The HTTP clients log each address. `log_text` filters the SDK's own loggers.
_LOGGERS = ("httpx", "httpx2", "openai._base_client", "anthropic._base_client", "urllib3.connectionpool")


def hidden(text: str) -> str:
    """The text without such tokens."""
    return _TOKEN.sub("***", text)


@functools.cache
def hide_in_logs() -> None:
    """Filters the loggers that show addresses. It is needed only once the program has been given one."""
    for name in _LOGGERS:
        logging.getLogger(name).addFilter(_filter)


def _filter(record: logging.LogRecord) -> bool:
    try:
        message = record.getMessage()
    except Exception:
        # The handler reports a message that cannot be formatted.
        return True
    if _TOKEN.search(message):
        record.msg, record.args = hidden(message), ()
    if record.exc_info and _TOKEN.search(text := logging.Formatter().formatException(record.exc_info)):
        record.exc_info, record.exc_text = None, hidden(text)
    return True


def without_password(url: str) -> str:
    """An address as messages show it. It need not be valid, and commas may separate several."""
    return ",".join(re.sub(r"(?s)^(\s*\w+://)?.*@", r"\1***@", one) for one in re.split(r",(?=\s*\w+://)", url))


def printable(text: str) -> str:
    """Foreign text without the characters that would steer a terminal."""
    return "".join(one if one.isprintable() else "\ufffd" for one in text)
