"""Code that changes while a run is open, and inputs that a replay cannot repeat."""

import uuid

import pytest

from workflows.programs import (
    GO,
    Program,
    attempt,
    block,
    branch,
    call,
    gather,
    model,
    note,
    pause,
    step,
    throw,
    value,
    wait,
    workflow,
)
from workflows.provider import Provider
from workflows.sites import Case, Site, is_held, until

pytestmark = [pytest.mark.server_rule, pytest.mark.alternating]


def edit(site: Site, before: list[Program], after: list[Program], flow: str = "replayed") -> Case:
    """Runs one program up to its wait, and continues the run with another."""
    case = site.start(*before, flow=flow)
    case.replay(*after)
    return case


@pytest.mark.parametrize(("target", "text"), [("mail", "{uuid4}"), ("charge", "{clock}"), ("pay", "{uuid4}")])
def test_holds_run_when_input_is_fresh(site: Site, target: str, text: str):
    case = site.start(call(target, text), GO, flow="replayed")
    # A slow tool suspends the function too, and then the replay comes before the wait.
    until(lambda: is_held(case.summary()) or "signal.1" in case.steps(), case.describe)
    if not is_held(case.summary()):
        case.replay()
    divergence = case.held()
    assert divergence["call"]["target"] == target
    assert [item["step"] for item in divergence["recorded"]] == [f"replayed.{target}.1"]
    assert len(case.effects()) == 1
    assert f"{target}.2" not in case.steps()


def test_repeats_pure_call_when_input_is_fresh(site: Site):
    case = site.start(call("look", "{uuid4}"), GO, flow="replayed")
    case.replay()
    assert case.result()[0] == case.effects()[1] != case.effects()[0]


def test_repeats_values_of_context_in_replay_and_fork(site: Site):
    case = site.start(call("charge", "{uuid} {now} {random} {uuid}"), GO, flow="replayed")
    case.replay()
    result = case.result()
    assert case.effects() == result[:1]
    first, *_, second = result[0].removeprefix("charge:").split()
    assert uuid.UUID(first) != uuid.UUID(second)
    fork = case.fork()
    assert (fork.result(), fork.effects()) == (result, [])


@pytest.mark.parametrize(
    ("after", "added"),
    [(["hire", "mail", "book"], ["hire:a"]), (["book"], []), (["book", "mail"], [])],
    ids=["added", "removed", "moved"],
)
def test_continues_when_call_of_other_target_changes(site: Site, after: list[str], added: list[str]):
    case = edit(site, [call("mail"), call("book"), GO], [*map(call, after), GO])
    assert case.result() == [*(f"{target}:a" for target in after), "go"]
    assert case.effects() == ["mail:a", "book:a", *added]


@pytest.mark.parametrize(
    "after",
    [
        [call("bill"), call("charge"), GO],
        [GO],
        [call("bill"), GO],
        [call("pay"), GO],
        [workflow(call("charge")), GO],
        [step(call("charge")), GO],
    ],
    ids=["added", "removed", "renamed", "made a tool", "moved into a workflow", "moved into a step"],
)
def test_holds_run_when_at_most_once_calls_change(site: Site, after: list[Program]):
    case = edit(site, [call("charge"), GO], after)
    assert [item["step"] for item in case.held()["recorded"]] == ["replayed.charge.1"]
    assert case.effects() == ["charge:a"]


@pytest.mark.parametrize("target", ["mail", "book"])
@pytest.mark.parametrize("change", ["added", "removed"])
def test_holds_call_beside_one_of_same_target_unless_names_differ(site: Site, target: str, change: str):
    def run(old: Program, new: Program) -> Case:
        return edit(site, [old, GO], [new, old, GO] if change == "added" else [GO, new])

    unnamed = run(call(target, "old"), call(target, "new"))
    assert unnamed.held()["call"]["input"]["text"] == "new"
    assert unnamed.effects() == [f"{target}:old"]
    named = run(call(target, "old", name="first"), call(target, "new", name="second"))
    named.result()
    assert named.effects() == [f"{target}:old", f"{target}:new"]
    assert {"first.1", "second.1"} <= named.steps().keys()


@pytest.mark.parametrize("target", ["mail", "charge", "pay"])
@pytest.mark.parametrize("choice", ["keep", "repeat"])
def test_follows_if_changed_when_amount_is_edited(site: Site, target: str, choice: str):
    case = edit(site, [call(target, "5"), GO], [call(target, "6", if_changed=choice), GO])
    effects = [f"{target}:5"] if choice == "keep" else [f"{target}:5", f"{target}:6"]
    assert (case.result()[0], case.effects()) == (effects[-1], effects)


@pytest.mark.parametrize("answer", ["keep", "repeat", "fail"])
def test_follows_answer_when_held(site: Site, answer: str):
    again = wait("signal", "again")
    case = edit(site, [call("charge", "5"), GO], [call("charge", "6"), GO, again])
    divergence = case.held()
    assert (divergence["call"]["input"]["text"], divergence["recorded"][0]["input"]["text"]) == ("6", "5")
    (listed,) = (item for item in site.api("GET", "/waits?limit=100") if item["run_id"] == case.id)
    assert (listed["kind"], listed["step"], listed["divergence"]) == ("diverged", "replayed:code", divergence)
    case.decide(answer)
    effects = ["charge:5", "charge:6"] if answer == "repeat" else ["charge:5"]
    if answer == "fail":
        case.end("failed")
    else:
        # The answer also holds for later replays.
        case.suspended()
        case.signal("again")
        assert case.result()[0] == effects[-1]
    assert case.effects() == effects


@pytest.mark.parametrize("choice", [None, "hold", "keep"])
def test_asks_model_again_when_prompt_is_edited(site: Site, provider: Provider, choice: str | None):
    old, new = uuid.uuid4().hex, uuid.uuid4().hex
    options = {"if_changed": choice} if choice else {}
    case = edit(site, [model("llm", old, **options), GO], [model("llm", new, **options), GO])
    if choice == "hold":
        case.held()
    else:
        assert case.result()[0] == f"said {old if choice else new}"
        assert case.get()["spent"]["model_calls"] == (1 if choice else 2)
    assert (provider.prompts.count(old), provider.prompts.count(new)) == (1, 0 if choice else 1)


@pytest.mark.parametrize("change", ["renamed", "clock"])
def test_runs_both_repeatable_calls_unless_strict(site: Site, change: str):
    def run(flow: str) -> Case:
        if change == "renamed":
            return edit(site, [call("mail"), GO], [call("post"), GO], flow)
        choice = branch(call("mail"), call("post"))
        return edit(site, [value("0"), choice, GO], [value("1"), choice, GO], flow)

    lenient = run("replayed")
    assert lenient.end("completed")["unmatched_calls"] == ["replayed.mail.1"]
    assert lenient.effects() == ["mail:a", "post:a"]
    strict = run("replayed_strict")
    assert strict.held()["call"]["target"] == "post"
    assert strict.effects() == ["mail:a"]


def test_asks_again_only_when_question_is_edited(site: Site):
    case = site.start(wait("approve", "Ship?"), wait("ask", "Pay 5?"), GO, flow="replayed")
    case.reply("approval.1", "approve")
    case.reply("ask.1", "answer", "five")
    case.expect("signal.1", "waiting")
    case.replay(wait("approve", "Ship?"), wait("ask", "Pay 6?"), GO)
    assert case.expect("ask.2", "waiting")["waiting_for"]["text"] == "Pay 6?"
    case.reply("ask.2", "answer", "six")
    assert case.result()[1:] == ["six", "go"]
    assert "approval.2" not in case.steps()


def test_keeps_sleep_when_its_length_is_edited(site: Site):
    case = site.start(wait("sleep", "1ms"), GO, flow="replayed")
    case.expect("signal.1", "waiting")
    case.replay(wait("sleep", "3d"), GO)
    assert case.result() == [None, "go"]


def test_holds_run_without_undo_when_deployment_raises_in_code_that_had_passed(site: Site):
    program = [call("book", undo=True), GO]
    case = edit(site, program, [throw(), *program])
    assert "a bug" in case.held()["error"]
    case.deploy(*program)
    case.post("steps/replayed:code/try-now")
    assert case.result() == ["book:a", "go"]
    assert case.effects() == ["book:a"]


def test_fails_and_undoes_when_deployment_raises_behind_the_record(site: Site):
    program = [call("book", undo=True), call("mail", "b", undo=True), GO]
    case = edit(site, program, [*program, throw()])
    assert "a bug" in case.end("failed")["error"]
    assert case.effects() == ["book:a", "mail:b", "unbook:b mail:b", "unbook:a book:a"]


@pytest.mark.parametrize("has_call_behind", [False, True])
def test_may_swap_outputs_of_equal_calls_when_branches_do_their_own_io(site: Site, has_call_behind: bool):
    def lane(name: str, *gates: str) -> Program:
        behind = [call("post", name + " {last}")] if has_call_behind else []
        return [[*map(block, gates)], call("mail", how={"receipt": True}), note(f"{name} {gates}"), *behind]

    case = site.start(gather(lane("left"), lane("right", "first")), GO, flow="replayed")
    case.reach("left ()")
    case.open("first")
    case.replay(gather(lane("left", "second"), lane("right")), GO)
    effects = case.effects()
    case.reach("right ()")
    case.open("second")
    if has_call_behind:
        assert case.held()["call"]["target"] == "post"
    else:
        one, other = (execution["receipt"] for execution in case.executions())
        assert [lane[1] for lane in case.result()[0]] == [other, one]
    assert case.effects() == effects


def test_holds_nothing_when_branch_claims_its_call_a_moment_later(site: Site):
    case = edit(site, [call("mail", "a"), GO], [gather([pause(50), call("mail", "a")], call("mail", "b")), GO])
    case.result()
    assert case.effects() == ["mail:a", "mail:b"]


def test_guards_calls_inside_unfinished_step(site: Site):
    case = edit(site, [step(call("charge", "5"), GO)], [step(call("charge", "6"), GO)])
    assert [item["step"] for item in case.held()["recorded"]] == ["replayed.group.1.charge.1"]
    assert case.effects() == ["charge:5"]


def test_answers_finished_step_whole(site: Site):
    before = [step(note("inside"), call("charge", "{uuid4}")), GO]
    case = edit(site, before, [*before, call("charge", "more")], "replayed_strict")
    run = case.end("completed")
    assert case.effects() == [run["result"][0][1], "charge:more"]
    assert (case.notes(), run.get("unmatched_calls") or None) == (["attempt", "inside", "attempt"], None)


def test_holds_changed_call_when_approved_one_has_not_started(site: Site):
    case = site.start(call("refund", "5"), flow="replayed")
    case.suspended()
    case.deploy(call("refund", "5000"))
    case.reply("refund.1", "approve")
    assert case.held()["recorded"][0]["input"]["text"] == "5"
    assert case.effects() == []


def test_keeps_changed_call_before_rejected_approval(site: Site):
    case = site.start(call("charge", "5"), wait("approve", "Pay?"), flow="replayed")
    case.suspended()
    case.deploy(call("charge", "6"), wait("approve", "Pay?"))
    case.reply("approval.1", "reject")
    assert case.held()["recorded"][0]["step"] == "replayed.charge.1"
    case.decide("keep")
    case.end("failed")
    assert case.effects() == ["charge:5"]


def test_ends_hold_when_approval_is_granted(site: Site):
    case = site.start(gather(wait("approve", "Pay?"), GO), flow="replayed")
    case.replay(call("mail"))
    assert "still open" in case.held()["reason"]
    case.reply("approval.1", "approve")
    assert case.result() == ["mail:a"]


def test_keeps_handled_failure_in_replay(site: Site):
    case = site.start(attempt(call("charge", how={"fail": "declined"}), call("bill")), GO, flow="replayed")
    case.suspended()
    case.open("fixed")
    case.replay()
    assert case.result()[0]["caught"] == "Declined"
    assert case.effects() == ["charge:a", "bill:a"]
