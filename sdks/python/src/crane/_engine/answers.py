"""What the node's answer to an entry means for an attempt. The caller holds the host's lock."""

from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from .._errors import ApiError, Error
from .._protocol import replay_worker
from .._protocol.failures import Failure
from .._serialization.values import encode
from . import assumptions, dispatch, ends, running_steps
from .attempt import Attempt
from .outbox import Entry
from .record import Item
from .warnings import warn

if TYPE_CHECKING:
    from .execution import Execution


def apply(execution: "Execution", entry: Entry, answer: dict[str, Any]) -> None:
    """Applies an answer with any status but `later`."""
    attempt, status = execution.attempt, answer["status"]
    outbox = attempt.outbox
    attempt.exchange.entry = None
    if "unrecorded_tools" in answer:
        attempt.host.log_unrecorded(attempt, answer["unrecorded_tools"])
    if "warnings" in answer:
        for warning in answer["warnings"]:
            attempt.host.hosting.shown.log(attempt.task["run_id"], warning["kind"], warning["message"])
    if status == "over":
        reason = answer.get("reason", "stale")
        for result in () if reason in ("ended", "suspended", "diverged") else entry.results:
            attempt.keep_late(result, may_be_recorded=True)
        attempt.host.dismiss(execution, reason)
        return
    if status == "replay":
        execution.restart()
        return
    outbox.after = answer.get("after", 0)
    if "rehearsal" in answer and answer["rehearsal"]:
        # The node's declaration is that of the old code.
        schema = attempt.definition.declaration.get("input_schema")
        steps = list(replay_worker.steps)
        outbox.declared = {"input_schema": schema, "strict": attempt.definition.is_strict, "steps": steps}
    if attempt.record.due:
        # Cancels the transactions that were sent only to settle a commit. A start takes its cancel back.
        outbox.cancels |= {call.id: None for call in entry.calls if call.is_settled and call.form.transaction}
    if status == "diverges":
        outbox.restore_calls(entry)
        outbox.doubted, outbox.insists = entry.claims, False
    elif entry.calls:
        outbox.doubted, outbox.insists = None, False
        for call in entry.calls:
            if call.scope.id:
                attempt.record.add(call)
    if ("more" in answer and answer["more"]) or attempt.exchange.is_reading:
        execution.pages.append(answer)
        attempt.exchange.is_reading = outbox.wants_news = bool(answer.get("more"))
        if attempt.exchange.is_reading:
            attempt.push()
            return
        answer, execution.pages = _joined(execution.pages), []
    _read(execution, answer, entry.sent_at)


def _joined(pages: list[dict[str, Any]]) -> dict[str, Any]:
    return {part: [one for page in pages for one in page.get(part, ())] for part in ("record", "start", "ready")}


def _read(execution: "Execution", answer: dict[str, Any], asked_at: float) -> None:
    attempt = execution.attempt
    items = answer.get("record", ())
    own, host = attempt.definition, attempt.host
    # The workflow may have been defined again since the attempt began.
    may_start_over = wants_replay = host.replays or own is not host.hosting.workflows.maps[0].get(own.name, own)
    for item in items:
        if "error" in item:
            may_start_over = True
    if not execution.has_begun:
        for item in items:
            attempt.record.update(item)
        attempt.record.due.update(answer.get("ready", ()))
        execution.begin()
    elif may_start_over and _starts_over(execution, answer, wants_replay):
        execution.restart()
        return
    else:
        if gate := attempt.outbox.gate:
            gate.observe(items, attempt.record)
            attempt.exchange.is_urgent |= gate.is_owed
        for item in items:
            _observe(attempt, item)
    for start in answer.get("start", ()):
        if (call := attempt.calls.by_id.get(start["id"])) and call.body.function and call not in attempt.calls.bodies:
            running_steps.start(attempt, call, start, asked_at)
    if "ready" in answer:
        _resend(attempt, answer["ready"])
    if attempt.calls.ended:
        attempt.host.watch(attempt)
    outbox = attempt.outbox
    has_more = outbox.calls or outbox.end or outbox.results or outbox.wants_news or outbox.notes or outbox.drops
    if attempt.exchange.is_urgent or has_more or (outbox.unpublished and outbox.unpublished.is_due):
        attempt.exchange.is_urgent = False
        attempt.push()
    if attempt.traffic:
        attempt.traffic.answered(attempt)


def _resend(attempt: Attempt, ready: list[str]) -> None:
    for id in ready:
        call = attempt.calls.by_id.get(id)
        # The node has not seen the result that is in the outbox.
        if call and not any(result.call is call for result in attempt.outbox.results):
            dispatch.resend(attempt, call)


def _observe(attempt: Attempt, item: Item) -> None:
    """Applies an item of an answer."""
    call = attempt.calls.by_id.get(item["id"])
    if not item.get("same"):
        attempt.record.update(item)
    elif call and call.is_ahead and "seq" in item and not (call.watch or attempt.record.inside):
        # The function has gone on with it, and has left nothing to clear up.
        del attempt.calls.by_id[call.id]
        call.seq = item["seq"]
        attempt.progress.ends += 1
        attempt.progress.result_bytes += len(call.body.written or b"")
        return
    elif call and call.scope.id:
        attempt.record.add(
            call,
            seq=item["seq"],
            written=call.body.written,
            changes=call.body.changed and from_json(call.body.changed),
        )
    if not call:
        return
    if "seq" in item and not (attempt.record.returned and ends.is_taken_back(attempt, call, item)):
        ends.apply(attempt, call, item)
    elif "seq" in item or (item.get("again") and not call.form.is_local):
        dispatch.resend(attempt, call)
    else:
        assumptions.check(attempt, call)


def _starts_over(execution: "Execution", answer: dict[str, Any], wants_replay: bool) -> bool:
    """Whether the function has an output that does not count, or a replay is wanted and loses nothing."""
    attempt = execution.attempt
    ended = attempt.progress.ends
    for item in answer.get("record", ()):
        if "seq" in item and (call := attempt.calls.by_id.get(item["id"])):
            if call.is_ahead and "error" in item:
                return True
            ended += not call.scope.id
    # Counting keeps a function whose pure calls differ in each attempt from being replayed for ever.
    if not wants_replay or ended <= max(attempt.progress.ends, execution.replayed_ends) or attempt.root.is_closed:
        return False
    if attempt.calls.bodies or attempt.outbox.results or attempt.outbox.values or answer.get("start"):
        return False
    execution.replayed_ends = ended
    return True


def refused(attempt: Attempt, entry: Entry, refusal: ApiError) -> bool:
    """Finds and replaces the part of an entry that the node cannot take. Returns false if it has no such part."""
    outbox, reason = attempt.outbox, str(refusal)
    attempt.exchange.entry = None
    outbox.restore_drops(entry)
    items = (entry.results, entry.values, entry.calls, entry.publications or ())
    if sum(map(len, items)) + entry.ends + bool(entry.notes) > 1:
        outbox.is_careful = True
        outbox.restore(entry)
    elif entry.results and entry.results[0].changes:
        result = entry.results[0]
        problem = f"{result.call.form.what} changed its arguments, but the server refused to save that ({reason})"
        warn(result.call.scope, "unrecorded_change", f"{problem}; let the step return the new values instead")
        result.changes = None
        outbox.restore(entry)
    elif entry.results and not (result := entry.results[0]).is_replaced:
        form = result.call.form
        cause = "outcome_unknown" if form.is_once else None
        failure = Failure.caused("permanent", cause, f"cannot send the result of {form.what}: {reason}")
        result.outcome = failure.members(attempt.accepts_cause)
        result.is_replaced, result.call.body.written = True, None
        outbox.restore(entry)
    elif entry.publications:
        problem = f'the server refused to publish a value of "{entry.publications[0].name}" ({reason})'
        warn(attempt.root, "lost_publication", f"{problem}; the run went on without it, so correct that ctx.publish")
    elif entry.notes:
        attempt.fail(Error(f"cannot use the model proxy of the node, which may need an upgrade: {reason}"))
    elif entry.calls and entry.calls[0].form.is_map and refusal.status == 413:
        problem = f"the items of the map over {entry.calls[0].form.what} are too large; pass ids instead of contents"
        attempt.refuse(entry.calls[0], "limit_exceeded", f"{problem} ({reason})")
    elif entry.calls:
        attempt.refuse(entry.calls[0], "invalid_input", f"cannot send the call of {entry.calls[0].form.what}: {reason}")
    elif entry.ends and outbox.end and outbox.end.startswith(b'{"output"'):
        failure = Failure("permanent", f"cannot send the output of the workflow: {reason}")
        outbox.end = encode({"error": failure.members(attempt.accepts_cause)})
    else:
        return False
    attempt.push()
    return True
