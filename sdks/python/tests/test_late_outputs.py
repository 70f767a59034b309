"""An undo waits while the worker names the stopped task of its call."""

import asyncio
import json
import math
from typing import Any
from unittest.mock import Mock

from crane._http.endpoint import Endpoint
from crane._http.nodes import Nodes
from crane._protocol.ledger import Ledger
from crane._protocol.session import Session


def test_a_worker_lets_go_of_a_task_without_waiting_for_its_heartbeat():
    async def main() -> None:
        ledger = Ledger({}, 1)
        session: Any = Session(Nodes([Endpoint("http://127.0.0.1:1", None)]), ledger, Mock())
        let_go = session.keep_naming("task")
        assert json.loads(ledger.batch().body)["holding"] == ["task"]
        session._report_at = math.inf
        session._wake_reporter.wait = Mock(side_effect=AssertionError("it waits for the heartbeat"))
        let_go()
        assert json.loads(session._next_report(True).body)["holding"] == []

    asyncio.run(main())
