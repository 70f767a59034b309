"""Judges what the runs of a story have done during a deployment, by the promises of docs/changing-code.md.

A run that can stay with its version does exactly what that version does as plain code, and tells nothing. One that has
to leave it may also do what its edit allows. No warning excuses a payment.
"""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby

from workflows.stories import PHASES, Message, Story, versions
from workflows.ways import Seen, Verdict


@dataclass
class History:
    """What has happened to a run and its children."""

    seen: Seen
    plain: dict[str, Seen]
    """What each version does without Crane."""
    journal: list[dict[str, str]]
    """In order: each `phase`, the `version` of each attempt, each `effect`, and what was `asked` and `granted`."""
    held_by: list[str] = field(default_factory=list[str])
    """The version of each hold."""
    last_held_by: set[str] = field(default_factory=set[str])
    """The versions that have held it since it has last got any further."""
    state: dict[str, object] | None = None
    """What a completed turn has found in its state."""

    def noted(self, key: str) -> list[str]:
        return [entry[key] for entry in self.journal if key in entry]

    @property
    def has_moved(self) -> bool:
        return len(set(self.noted("version"))) > 1

    @property
    def told(self) -> set[str]:
        asked = self.noted("asked")
        signs = {"held": self.held_by, "asked again": len(asked) > len(set(asked))}
        return {*self.seen.warnings, self.seen.end, *(name for name in signs if signs[name])} - {"completed"}


def judge(story: Story, histories: list[History]) -> Verdict:
    """The outcome says whether a run has left its version, and the strongest way in which it has told of an edit."""
    wrong = list(_state(story, histories))
    for message, history in zip(story.messages, histories, strict=True):
        found = [fault for rule in (_routing, _effects, _approvals, _alarms) for fault in rule(message, history)]
        wrong += [*found, f"journal: {history.journal}", history.seen.details] if found else []
    told = {sign for history in histories for sign in history.told}
    ends = {history.seen.end for history in histories}
    signs = {"held": "held" in ends, "held for a while": "held" in told, "asked again": "asked again" in told}
    sign = next((name for name in signs if signs[name]), "warned" if told else "equal")
    outcome = f"{'two versions' if any(one.has_moved for one in histories) else 'one version'}, {sign}"
    return Verdict(story, "wrong" if wrong else outcome, wrong, sum(one.seen.attempts - 1 for one in histories))


def _routing(message: Message, history: History) -> Iterator[str]:
    phase, own, was_absent = message.phase, "", False
    for entry in history.journal:
        phase, version = int(entry.get("phase", phase)), entry.get("version", own)
        if version and not own and version not in (["v1"] if message.is_old else PHASES[phase]):
            yield f"routing: begins on {version} among {PHASES[phase]}"
        if own and version != own and not was_absent and own not in history.held_by:
            yield f"routing: leaves {own} among {PHASES[phase]}"
        was_absent = bool(version) and (version not in versions(phase) or (was_absent and version == own))
        own = version


def _slot(effect: str) -> str:
    return effect.split()[1] if effect.startswith("script ") else effect


def _effects(message: Message, history: History) -> Iterator[str]:
    seen, plain = history.seen, [history.plain[version] for version in set(history.noted("version") or ["v1"])]
    for slot in sorted({_slot(effect) for run in (seen, *plain) for effect in run.effects}):
        ours, *theirs = (Counter(one for one in run.effects.elements() if _slot(one) == slot) for run in (seen, *plain))
        sizes = [one.total() for one in theirs]
        is_more = ours - (theirs[0] | theirs[-1]) or (ours.total() > max(sizes) and slot not in message.edit.twice)
        if is_more or (ours.total() < min(sizes) and seen.end == "completed"):
            yield f"effects of no version: {[*ours.elements()]} for {[[*one.elements()] for one in theirs]}"
    if seen.end == "completed" and seen.result not in [run.result for run in plain]:
        yield f"result of no version: {seen.result} for {plain[0].result}"


def _approvals(message: Message, history: History) -> Iterator[str]:
    """Once a person was asked, only an amount is paid that the function had when it asked a question that got a yes."""
    needs_approval, granted = message.edit.needs_approval, list[str]()
    for entry in history.journal:
        needs_approval |= "-amount-" in entry.get("asked", "")
        granted += [f"script paid {entry['granted']}".strip()] if "granted" in entry else []
        if needs_approval and _slot(effect := entry.get("effect", "").strip()) == "paid" and effect not in granted:
            yield f"not approved: {effect}, but {granted}"


def _alarms(message: Message, history: History) -> Iterator[str]:
    may, asked = set(message.edit.may if history.has_moved else ()), Counter(history.noted("asked"))
    may |= {"held"} if "held at a question" in may and asked else set()
    may |= {"held"} if "held after an effect" in may and _has_moved_after_approved_effect(history) else set()
    may |= {"held"} if "held on the way back" in may and len(list(groupby(history.noted("version")))) > 2 else set()
    # A run that has not begun fails if no worker accepts its input.
    may |= {"failed"} if message.is_old and "v1" not in versions(int(history.noted("phase")[-1])) else set()
    if false := history.told - may - {"dropped_fields"}:
        yield f"false alarm: {sorted(false)} {history.seen.warnings}"
    if max(asked.values(), default=0) > 1 + len(history.plain):
        yield f"asked again more than once for each version: {asked}"
    if history.seen.end == "held" and len(history.last_held_by) > 1:
        yield "still held after the rollback"
    elif history.seen.end == "held" and message.edit.can_keep:
        yield "still held after `keep`"


def _has_moved_after_approved_effect(history: History) -> bool:
    own, is_granted, has_acted = "", False, False
    for entry in history.journal:
        if has_acted and entry.get("version", own) != own:
            return True
        own = entry.get("version", own)
        is_granted |= "granted" in entry
        has_acted |= is_granted and "effect" in entry
    return False


def _state(story: Story, histories: list[History]) -> Iterator[str]:
    """Each turn adds a visit, and v2 pays a bonus once. It pays again only after a warning of the turn that lost it."""
    visits, has_bonus = 0, False
    for history in histories:
        is_old = history.noted("version")[-1:] == ["v1"]
        drops, warning = has_bonus and is_old and story.state != "loose", history.seen.warnings.get("dropped_fields")
        if warning and not drops:
            yield f"false alarm: {warning}"
        if history.state is None:
            continue
        if drops and "bonus" not in (warning or ""):
            yield "state: nothing tells of the dropped field"
        if history.state != (expected := {"visits": visits, "pays_bonus": not is_old and not has_bonus}):
            yield f"state: {history.state} for {expected}"
        visits, has_bonus = visits + 1, not is_old or (has_bonus and not drops)
