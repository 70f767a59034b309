"""Which entries share a request when an answer frees one of a worker's two connections."""

import threading
from collections.abc import Callable
from typing import Any
from unittest.mock import Mock

import pytest

from crane._engine.entry_sender import EntrySender


@pytest.mark.parametrize(
    ("is_other_busy", "following", "requests"),
    [
        (True, ["next"], [["waiting", "next"]]),
        (True, [], [["waiting"]]),
        (False, ["next"], [["waiting"], ["next"]]),
    ],
)
def test_waiting_entry_joins_the_next_ones_unless_the_node_would_be_idle(
    is_other_busy: bool, following: list[str], requests: list[list[str]]
):
    sent: list[list[str]] = []

    def batch(action: Callable[[Mock], None], direct: Mock, proceeds: bool) -> None:
        action(direct)
        if following:
            sender._waiting |= dict.fromkeys(following)
            sender.flush()

    def send_on(direct: Mock) -> None:
        direct.batch, sender._waiting = list(sender._waiting), {}
        sent.append(direct.batch)

    host = Mock(lock=threading.Lock(), batch=batch)
    sender: Any = EntrySender(host, Mock(), "session")
    answered, other = Mock(batch=None), Mock(batch=["earlier"] if is_other_busy else None)
    sender._watched, sender._waiting = [answered, other], {"waiting": None}
    sender._receive, sender._send_on = Mock(), send_on
    sender._on_readable(answered)
    assert (sent, host.fail.called) == (requests, False)
