"""Programs and findings as text. The number before a line is its place."""

from collections.abc import Iterator

from workflows.oracle.programs import BODIES, Body, Node
from workflows.oracle.traces import Action, Move
from workflows.oracle.trial import Finding

_ACTIONS = {
    "start": "the run starts",
    "finish": "the body of {place} ends",
    "skip": "the time of {place} is over",
    "fire": "the timer of {place} fires",
    "expire": "the timeout of {place} is over",
    "send": '"{data}" is sent to run {run}',
    "cancel": "the run is cancelled",
    "kill": "the worker is killed",
}


def program_text(program: Node) -> str:
    """One line for each node and event."""
    return "\n".join([*_lines(program, 0), *map(_event_text, program["events"])])


def finding_text(finding: Finding) -> str:
    """The program, its plain run up to the move in which Crane differs, and that difference."""
    moves = [_move_text(move) for move in finding.trace.moves[: finding.move + 1]]
    ending = f"Crane, {finding.mode}, in the last of these moves: {finding.difference.detail}"
    return "\n".join([program_text(finding.trace.program), "The plain run:", *moves, ending])


def _event_text(event: Node) -> str:
    time = "at rest" if event.get("late") else f"at {event['at']}"
    flags = [key for key, value in event.items() if value is True and key != "late"]
    return f"     {time}: {event['op']} {event.get('name') or ', '.join(flags)}".rstrip()


def _lines(node: Node, depth: int) -> Iterator[str]:
    shown = {
        key: value for key, value in node.items() if value and key not in ("op", "id", "events", "branches", *BODIES)
    }
    options = ", ".join(key if value is True else f"{key}={value}" for key, value in shown.items())
    yield f"{node['id']:3}  {'    ' * depth}{node['op']}{f' ({options})' if options else ''}"
    parts: list[tuple[str, Body]] = [("branch", branch) for branch in node.get("branches", ())]
    parts += [(key, node[key]) for key in BODIES if node.get(key)]
    for label, body in parts:
        is_labelled = label != "body" or "branches" in node
        if is_labelled:
            yield f"     {'    ' * depth}  {label}:"
        for inner in body:
            yield from _lines(inner, depth + 1)


def _move_text(move: Move) -> str:
    follows = [f"{note.place} gives {note.text}" for note in move.notes if note.kind == "outcome"]
    follows += [f"{note.place} begins" for note in move.notes if note.kind == "begin"]
    follows += [f"{note.place} is told to stop" for note in move.notes if note.kind == "interrupt"]
    follows += [f"run {place} is {run.end.status}" for place, run in move.runs.items() if run.end]
    return f"     at {move.time}: {'; '.join([_action_text(move.action), *follows])}"


def _action_text(action: Action) -> str:
    return _ACTIONS[action.do].format(**action._asdict())
