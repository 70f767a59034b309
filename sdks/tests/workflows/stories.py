"""Random programs with two code versions, and the phases of a deployment in which their runs begin and go on."""

import json
from dataclasses import dataclass, field
from random import Random
from typing import Any

from workflows.edits import EDITS, Edit, Editor
from workflows.habits import Program, Writer

PHASES = (("v1",), ("v1", "v2"), ("v1-kept", "v2"), ("v2",), ("v2-kept", "v1"), ("v1",))
"""The workers during a rollout and a rollback. One that is kept begins no runs."""
LAST = len(PHASES) - 1


def versions(phase: int) -> set[str]:
    """The code versions that have a worker in this phase."""
    return {worker.removesuffix("-kept") for worker in PHASES[phase]}


@dataclass
class Message:
    """One run. Its program has one edit, in the part with the id `script`."""

    program: Program
    phase: int
    edit: Edit = field(default_factory=lambda: Edit([]), repr=False)
    keeps_from: int = LAST
    """The phase from which a person answers a hold with `keep`, if the edit allows that."""
    is_old: bool = False
    """Whether only the schema of v1 accepts its input."""


@dataclass
class Story:
    """A single run, or the turns of a thread."""

    name: str
    messages: list[Message]
    state: str = ""
    """The type of a thread's state. v2 adds a field to it: "flat", "nested", or "loose" if v1 allows extra fields."""


def story(seed: int) -> Story:
    """A fifth of all stories are threads."""
    random = Random(seed)
    is_thread = random.random() < 0.2
    first = _message(random, random.choice([0, 0, 0, 1, 1, 2, 3, 3, 4]), may_block=not is_thread)
    if not is_thread:
        return Story(str(seed), [first])
    old = [short(0, is_old=True)] if first.phase == 0 and random.random() < 0.5 else []
    phases = sorted(random.choices(range(first.phase, LAST + 1), k=2))
    later = [_message(random, phase) if random.random() < 0.3 else short(phase) for phase in phases]
    return Story(str(seed), [first, *old, *later], random.choice(["flat", "nested", "loose"]))


def short(phase: int, is_old: bool = False) -> Message:
    """A turn that waits for nothing."""
    return Message(Writer(0).of(), phase, is_old=is_old)


def scripted(name: str, *phases: int, **chosen: Any) -> Message:
    """Only an edit. Its run begins in the first of the phases, and its waits end in the others."""
    ends = iter(phases[1:])
    usual = {"order": ("v1", "v2"), "stop": "signal", "is_open": False, "is_child": False, "is_deep": False}
    edit: Edit = getattr(Editor(Random(0), lambda: next(ends, phases[-1]), **usual | chosen), name)()
    writer = Writer(0)
    return Message(writer.of(writer.part("script", id="script", lines=edit.lines)), phases[0], edit)


def _message(random: Random, phase: int, may_block: bool = False) -> Message:
    reached = [phase]

    def until() -> int:
        # Most waits that outlast a phase end when a version has just gone.
        now = reached[-1]
        reached.append(random.choice([now, now, random.randint(now, LAST), *[3 if now < 3 else LAST] * 2]))
        return reached[-1]

    writer, editor = Writer(random.getrandbits(32), has_one_worker=False), Editor(random, until)
    (name,) = random.choices(list(EDITS), list(EDITS.values()))
    edit: Edit = getattr(editor, name)()
    text = json.dumps(edit.lines)
    blocks = may_block and random.random() < 0.2 and '"inner"' not in text and "-beside-" not in text
    around = random.choices(["group"] if blocks else ["child", "child", "group"], k=random.choice([0, 0, 0, 1, 1, 2]))
    body = writer.surround(writer.part("script", id="script", lines=edit.lines), tuple(around), blocks=blocks)
    if not edit.is_last and random.random() < 0.3:
        body.append(writer.part("script", lines=[editor.stop()]))
    program = writer.of(*body, blocks=blocks)
    program.name = name
    return Message(program, phase, edit, keeps_from=random.choice([3, LAST, LAST]))
