"""Programs that Crane gets right agree with plain code in every mode, and a run that strays from its trace does not."""

from contextlib import closing
from dataclasses import replace
from unittest.mock import Mock

import pytest

from workflows.oracle.comparison import Comparison
from workflows.oracle.examples import race, timeout_of
from workflows.oracle.plain import Plain
from workflows.oracle.programs import kill, limit, program, result, send, signal, start, step, workflow
from workflows.oracle.report import finding_text
from workflows.oracle.stage import MODES
from workflows.programs import attempt
from workflows.sites import Site


def test_agrees_in_every_mode_unless_run_strays(site: Site, plain: Plain, monkeypatch: pytest.MonkeyPatch):
    language = plain.language
    timed_out = attempt(limit(timeout_of(language), 1, signal("add")))
    programs = [
        program(timed_out, race(language, signal("add"), step(3)), events=[kill(1), send(2, "add"), send(2, "remove")]),
        program(step(undo=True), workflow(step(2, undo=True), step(fails=True), child=True), events=[kill(2)]),
        program(start("other"), attempt(step(3, pays=True)), result("other"), events=[kill(2)]),
    ]
    with closing(Comparison(site, plain)) as comparison:
        for mode in MODES:
            found = [finding for finding in comparison.compare(programs, mode) if finding]
            assert [finding_text(finding) for finding in comparison.confirm(found, mode) if finding] == []

        strayed = replace(plain.trace(program(step())), program=program(step(fails=True)))
        monkeypatch.setattr(plain, "trace", Mock(return_value=strayed))
        (finding,) = comparison.compare([strayed.program], "undisturbed")
        assert finding and finding_text(finding).endswith(
            '1 gives {"error": "declined"}; expected: 1 gives {"value": "1"}'
        )
