"""Runs programs plainly and in Crane, and returns their differences."""

import threading
from collections.abc import Iterable
from contextlib import nullcontext, suppress

from workflows.oracle.node_clock import NodeClock
from workflows.oracle.plain import Plain
from workflows.oracle.programs import Node, is_valid
from workflows.oracle.stage import MODES, Stage
from workflows.oracle.state import Undecided
from workflows.oracle.traces import Trace
from workflows.oracle.trial import CAREFUL, QUICK, Care, Finding, play
from workflows.sites import Site


class Comparison:
    """The plain interpreter of a site's language, and a worker for each mode. Any thread may use it."""

    def __init__(
        self, site: Site, plain: Plain, modes: Iterable[str] = MODES, without: str = "", clock: NodeClock | None = None
    ) -> None:
        self._plain = plain
        self._stages = {mode: Stage(site, mode, without, clock) for mode in modes}
        self._sharing = threading.Lock()

    def compare(self, programs: list[Node], mode: str, care: Care = QUICK) -> list[Finding | None]:
        """The first difference of each program. One that is invalid or has several right outcomes has none."""
        traces: dict[int, Trace] = {}
        for index, program in enumerate(programs):
            events = [event for event in program["events"] if mode == "killed" or event["op"] != "kill the worker"]
            if is_valid(self._plain.language, program):
                with suppress(Undecided):
                    traces[index] = self._plain.trace({**program, "events": events})
        disturbs_others = mode == "killed" or any(trace.expiry for trace in traces.values())
        with self._sharing if disturbs_others else nullcontext():
            findings = dict(zip(traces, play(self._stages[mode], list(traces.values()), care), strict=True))
        return [findings.get(index) for index in range(len(programs))]

    def confirm(self, findings: list[Finding], mode: str) -> list[Finding | None]:
        """Repeats with more patience each trial whose difference a slow machine could explain."""
        doubted = [finding.trace.program for finding in findings if not finding.difference.is_certain]
        again = iter(self.compare(doubted, mode, CAREFUL))
        return [finding if finding.difference.is_certain else next(again) for finding in findings]

    def close(self) -> None:
        for stage in self._stages.values():
            stage.close()
