"""A transaction as an undo writes once for each call that it takes back."""

from signal import SIGKILL

import pytest
from kit import eventually

from transactions.office import BOOK, Office, Runs
from workflows.sites import Case


def undo(office: Office, *script: str, after: str = "", way: str = "undo") -> Runs:
    """Starts runs that fail, and whose undo follows the script. After its commit, it can "wait" or "raise"."""
    return office.book(*script, way=way, request={"labels": {"undo": after}} if after else {}, retry=10)


def failed_undos(runs: Runs) -> int:
    return runs.each(lambda case: case.end("failed")["undo"]["failed"])


@pytest.mark.short_with(dialect=["postgresql"])
def test_a_kill_before_or_after_the_commit_undoes_once_where_a_step_undoes_twice(office: Office) -> None:
    after = undo(office, BOOK, after="wait")
    after.reach("after")
    control = undo(office, BOOK, after="wait", way="control undo")
    control.reach("after")
    before = undo(office, BOOK, "wait")
    before.reach("inside")
    office.lose_worker(SIGKILL)
    office.serve()
    assert (failed_undos(before), before.written(), before.count("called")) == (0, (1, 1), 2)
    assert (failed_undos(after), after.written(), after.count("called")) == (0, (1, 1), 1)
    assert (failed_undos(control), control.written()) == (0, (2, 0))


@pytest.mark.long
def test_a_repeat_of_a_failed_undo_finds_its_row(office: Office) -> None:
    runs = undo(office, BOOK, after="raise")
    assert (failed_undos(runs), runs.written()) == (1, (1, 1))
    runs.open("mended")
    runs.each(lambda case: bool(case.post("undo")))
    runs.each(lambda case: eventually(lambda: case.get()["undo"]["completed"], case.describe))
    assert (failed_undos(runs), runs.written(), runs.count("called")) == (0, (1, 1), 1)


@pytest.mark.parametrize(("after", "calls"), [("", 2), ("raise", 1)])
@pytest.mark.long
def test_each_call_of_a_retried_run_is_undone_once(office: Office, after: str, calls: int) -> None:
    office.everywhere("DROP TABLE crane_transactions")
    runs = undo(office, BOOK, after=after)
    assert (failed_undos(runs), runs.written()) == (bool(after), (1, 1))
    runs.open("mended")
    runs.retry()
    runs.each(lambda case: eventually(lambda: len(case.events("run_failed")) == 2, case.describe))
    assert runs.count("reserved") == calls
    assert (failed_undos(runs), runs.written()) == (0, (calls, calls))


@pytest.mark.parametrize("dialect", ["postgresql"])
@pytest.mark.long
def test_an_undo_that_ends_its_transaction_is_not_repeated(office: Office) -> None:
    runs = undo(office, "/* unseen */ ROLLBACK", "raise")
    assert (failed_undos(runs), runs.count("called")) == (1, 1)


@pytest.mark.long
def test_the_child_of_each_turn_is_undone_once_across_a_deployment(
    office: Office, monkeypatch: pytest.MonkeyPatch
) -> None:
    def turns(**labels: str) -> dict[str, Case]:
        inputs = {one: {"library": one, "script": [BOOK]} for one in office.libraries}
        return {one: office.submit("flow_turn", input, labels=labels) for one, input in inputs.items()}

    def child(turn: Case) -> Case:
        (run,) = eventually(lambda: office.api("GET", f"/runs?parent={turn.id}"), turn.describe)
        return Case(office, office.api("GET", f"/runs/{run['run_id']}"), "flow")

    def children(parents: dict[str, Case]) -> Runs:
        return Runs(office, {library: child(turn) for library, turn in parents.items()})

    office.serve()
    first, second = turns(undo="wait"), turns()
    children(first).reach("after")
    office.lose_worker(SIGKILL)
    monkeypatch.setenv("CRANE_CODE_VERSION", f"for-{office.dialect}")
    office.serve()
    for runs in map(children, (first, second)):
        assert (failed_undos(runs), runs.written(), runs.count("called")) == (0, (1, 1), 1)
