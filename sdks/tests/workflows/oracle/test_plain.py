"""Plain runs give what the languages and the rules say, and the generator reaches all that it should."""

import json
from contextlib import closing

import pytest

from workflows.oracle.examples import cart, open_race, race, timeout_of
from workflows.oracle.generator import draw
from workflows.oracle.plain import Plain
from workflows.oracle.programs import (
    CALLS,
    CONSTRUCTS,
    Node,
    around,
    cancel,
    cancel_run,
    is_valid,
    kill,
    limit,
    program,
    result,
    retry,
    send,
    signal,
    sleep,
    start,
    step,
    together,
    walk,
    workflow,
)
from workflows.oracle.state import Undecided
from workflows.oracle.traces import ROOT, Trace
from workflows.programs import always, attempt, throw


def begun(trace: Trace) -> list[tuple[int, str]]:
    """When each step has begun."""
    return [(move.time, note.place) for move in trace.moves for note in move.notes if note.kind == "begin"]


def read(trace: Trace) -> list[tuple[str, str]]:
    """Which wait has read which signal."""
    notes = [note for move in trace.moves for note in move.notes if note.kind == "outcome"]
    waits = {str(node["id"]) for node in walk(trace.program) if node["op"] == "signal"}
    values = [(note.place, json.loads(note.text).get("value")) for note in notes if note.place.split(".")[0] in waits]
    return [(place, value) for place, value in values if value]


def ends(trace: Trace) -> dict[str, tuple[int, str, tuple[str, ...]]]:
    """When and how each run has ended, and what it has undone."""
    ended = [(place, move.time, run.end) for move in trace.moves for place, run in move.runs.items() if run.end]
    return {place: (time, end.status, tuple(sorted(end.undos))) for place, time, end in ended}


def test_oldest_signal_wins_and_loser_consumes_none(plain: Plain):
    trace = plain.trace(cart(plain.language))
    assert read(trace) == [("5.0", "remove #1"), ("4.1", "add #2")]
    assert trace.end.unused_signals == {"add": 1}


def test_loser_that_stays_open_takes_next_signal(plain: Plain):
    trace = plain.trace(
        program(open_race(plain.language, signal("add"), sleep(1)), signal("add"), events=[send(2, "add")])
    )
    assert read(trace) == [("2", "add #1"), ("4", "add #2")]


def test_dropped_child_ends_its_step_begins_nothing_and_undoes(plain: Plain):
    child = workflow(step(3, undo=True), step(pays=True), child=True)
    trace = plain.trace(program(race(plain.language, child, sleep(2)), sleep(9)))
    assert begun(trace) == [(1, "3")]
    assert ends(trace) == {"2": (4, "cancelled", ("3",)), ROOT: (11, "completed", ())}


def test_child_that_loses_open_race_goes_on(plain: Plain):
    child = workflow(step(3, undo=True), step(pays=True), child=True)
    trace = plain.trace(program(open_race(plain.language, child, sleep(2)), sleep(9)))
    assert begun(trace) == [(1, "3"), (4, "4")]
    assert ends(trace)["2"] == (5, "completed", ())


def test_timeout_leaves_started_run_alone(plain: Plain):
    trace = plain.trace(program(start("slow", step(30)), attempt(limit(timeout_of(plain.language), 2, result("slow")))))
    assert trace.end.outcome == {"value": [None, ["timeout", []]]}
    assert ends(trace) == {ROOT: (2, "completed", ()), "1": (31, "completed", ())}


def test_timeout_of_call_tells_payment_and_only_undo_of_child_keeps_run_open(plain: Plain):
    def traced(child: bool) -> Trace:
        slow = workflow(step(9, pays=True, undo=True), step(), child=child, timeout=2)
        return plain.trace(program(attempt(slow), step()))

    inner, child = traced(child=False), traced(child=True)
    assert begun(inner) == begun(child) == [(1, "3"), (2, "5")]
    assert [note.place for note in inner.moves[2].notes if note.kind == "interrupt"] == ["3"]
    assert inner.end.outcome == {"value": [["out of time", []], "5"]}
    assert ends(inner) == {ROOT: (3, "completed", ())}
    assert ends(child) == {"2": (10, "cancelled", ("3",)), ROOT: (10, "completed", ())}


def test_retry_runs_clean_up_after_each_timeout(plain: Plain):
    tried = always(limit(timeout_of(plain.language), 2, step(9)), step(1))
    trace = plain.trace(program(retry(2, tried)))
    assert begun(trace) == [(0, "4.0"), (2, "5.0"), (3, "4.1"), (5, "5.1")]
    assert (trace.end.outcome, ends(trace)[ROOT][0]) == ({"error": "timeout"}, 12)


def test_shield_keeps_cancel_from_its_body(plain: Plain):
    how, shield = ("task.cancel", "shield") if plain.language == "python" else ("AbortController", "without the signal")
    trace = plain.trace(program(cancel(how, [around(shield, sleep(2), step()), step()], sleep(1)), sleep(9)))
    assert begun(trace) == [(2, "4")]


def test_failure_undoes_last_step_first_and_no_failed_one(plain: Plain):
    body = step(undo=True), workflow(step(undo=True)), attempt(step(undo=True, fails=True)), throw("declined")
    end = plain.trace(program(*body)).end
    assert (end.status, end.undo_order, end.undos) == ("failed", ("3", "1"), {"1", "3"})


def test_cancelled_run_undoes_running_step_and_skips_clean_up(plain: Plain):
    trace = plain.trace(program(always(step(5, undo=True), step()), events=[cancel_run(1)]))
    assert (begun(trace), ends(trace)) == ([(0, "2")], {ROOT: (5, "cancelled", ("2",))})
    assert trace.end.warnings == ({"skipped_clean_up"} if plain.language == "python" else set())


def test_dropped_step_is_interrupted_and_only_its_undo_waits_for_its_body(plain: Plain):
    def ended(**options: bool) -> tuple[int, str, tuple[str, ...]]:
        return ends(plain.trace(program(race(plain.language, step(5, **options), sleep(1)))))[ROOT]

    assert ended() == (5, "completed", ())
    assert ended(interruptible=True, undo=True) == (1, "completed", ())
    assert ended(interruptible=True, clean_up=True) == (5, "completed", ("2",))


def test_undo_waits_for_no_other_body_even_if_its_own_fails(plain: Plain):
    def ended_at(fails: bool) -> int:
        rivals = step(9, interruptible=True), step(3, interruptible=True, undo=True, fails=fails)
        return ends(plain.trace(program(race(plain.language, *rivals), events=[cancel_run(1)])))[ROOT][0]

    assert (ended_at(fails=False), ended_at(fails=True)) == (3, 3)


def test_step_that_nothing_drops_is_not_interrupted(plain: Plain):
    trace = plain.trace(program(open_race(plain.language, step(5, interruptible=True), sleep(1))))
    assert ends(trace) == {ROOT: (5, "completed", ())}
    assert not trace.moves[-1].may_interrupt


def test_clean_up_runs_at_end_of_its_own_run(plain: Plain):
    child = workflow(step(clean_up=True), child=True)
    trace = plain.trace(program(workflow(step(clean_up=True)), child, step(undo=True)))
    assert ends(trace) == {"3": (4, "completed", ("4",)), ROOT: (5, "completed", ("2",))}


@pytest.mark.parametrize("language", ["typescript"])
def test_child_that_has_begun_is_dropped_by_race_unless_shielded_and_by_signal_if_interruptible(plain: Plain):
    def status(construct: Node) -> str:
        return next(end[1] for place, end in ends(plain.trace(program(construct, sleep(9)))).items() if place != ROOT)

    child = workflow(step(3), child=True)
    assert status(race("typescript", child, sleep(2))) == "cancelled"
    assert status(race("typescript", around("ctx.shield", child), sleep(2))) == "completed"
    assert status(cancel("AbortController", child, sleep(2))) == "completed"
    assert status(cancel("AbortController", {**child, "interruptible": True}, sleep(2))) == "cancelled"


def test_kill_repeats_step_but_no_payment(plain: Plain):
    assert begun(plain.trace(program(step(2), events=[kill(1)]))) == [(0, "1"), (1, "1")]
    assert plain.trace(program(step(2, pays=True), events=[kill(1)])).end.outcome == {"error": "unknown outcome"}


def test_program_with_several_right_outcomes_is_refused(plain: Plain):
    both_ready = race(plain.language, result("quick"), signal("add"))
    with pytest.raises(Undecided):
        plain.trace(program(start("quick"), step(5), both_ready, events=[send(0, "add")]))


@pytest.mark.parametrize("language", ["python"])
def test_signal_that_ctx_first_has_not_read_goes_back(plain: Plain):
    first = together("ctx.first", signal("add"), signal("remove"))
    trace = plain.trace(program(step(), first, step(), events=[send(0, "remove"), send(0, "add")], blocks=True))
    assert (read(trace), trace.end.unused_signals) == ([("4", "remove #1")], {"add": 1})


@pytest.mark.parametrize("language", ["python"])
def test_signal_that_dropped_function_has_not_read_goes_back(plain: Plain):
    holder = workflow(together("ctx.first", signal("add"), sleep(1)), step(3), blocks=True)
    trace = plain.trace(program(race("python", holder, sleep(4)), sleep(2), signal("add"), events=[send(3, "add")]))
    assert read(trace) == [("9", "add #1")]


def test_seed_gives_same_program_and_trace_in_another_process(plain: Plain):
    with closing(Plain(plain.language)) as other:
        for seed in range(8):
            assert plain.trace(draw(seed, plain)) == other.trace(draw(seed, other))


def test_generated_programs_reach_every_construct_call_and_action(plain: Plain):
    styles = ["asyncio", "blocking"] if plain.language == "python" else ["node"]
    left = {*CALLS, *(op for style in styles for op in CONSTRUCTS[style])}
    left |= {"skip", "finish", "fire", "expire", "send", "cancel", "kill"}
    left |= {"a dropped child", "a dropped inner workflow", "a child that has timed out"}
    for seed in range(400):
        trace = plain.trace(drawn := draw(seed, plain))
        assert is_valid(plain.language, drawn)
        ops = {str(node["id"]): node["op"] for node in walk(drawn)}
        for move in trace.moves:
            left -= {move.action.do, *move.stopped.values(), *(ops[note.place.split(".")[0]] for note in move.notes)}
        if not left:
            break
    assert not left
