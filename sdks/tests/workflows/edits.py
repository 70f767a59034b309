"""Edits between two code versions, each with what the manual promises to a run that has to change its version.

An edit is a script, which apps/ways/scripts.py or its twin carries out. A line with `only` is in that version alone.
The script has one variable, the amount, which `{}` in a text stands for. The first word of an effect is its *slot*.
"""

from collections.abc import Callable
from dataclasses import dataclass
from random import Random
from typing import Any

Line = dict[str, Any]

PROPOSERS = ("llm", "proxy", "pure")


@dataclass(frozen=True)
class Edit:
    """A run that changes its version fills each slot as one of the two versions does, and tells nothing, except:"""

    lines: list[Line]
    may: tuple[str, ...] = ()
    """What it may tell: a kind of warning, "asked again" or "held". "held at a question" allows a hold if the run has
    asked anything, "held after an effect" if an effect has followed the approval of the amount, and "held on the way
    back" if it returns to a version that it has left."""
    twice: tuple[str, ...] = ()
    """The slots that may get the effects of both versions."""
    needs_approval: bool = False
    """Whether both versions ask before they pay."""
    can_keep: bool = False
    """Whether the answer `keep` must end a hold."""
    is_last: bool = False
    """Whether the promise is only for a run that waits inside the script."""


def line(do: str, **members: Any) -> Line:
    return {"do": do, **members}


def call(step: str, text: str, **options: Any) -> Line:
    """The steps `mail`, `post` and `notify` may be repeated, `peek` is pure, and the others run at most once."""
    return line("call", step=step, text=text, **options)


def propose(by: str, prompt: str, instructions: str = "") -> Line:
    """Adds the answer to the amount."""
    return line("propose", by=by, text=f"proposed {prompt}", instructions=instructions)


PAY = call("pay", "paid {}")


class Editor:
    """Writes edits. `until` gives the phase in which the next wait ends, and `chosen` overrides random choices."""

    def __init__(self, random: Random, until: Callable[[], int], **chosen: Any) -> None:
        self._random, self._until, self._chosen = random, until, chosen
        self._stops = 0
        self._old, self._new = self._choose("order", ("v1", "v2"), ("v2", "v1"))

    def _choose(self, name: str, *choices: Any) -> Any:
        return self._chosen.get(name, self._random.choice(choices))

    def _edited(self, old: Line | None, new: Line | None) -> list[Line]:
        return [one | {"only": version} for one, version in ((old, self._old), (new, self._new)) if one]

    def stop(self, kind: str = "") -> Line:
        """A wait that outlasts deployments."""
        self._stops += 1
        kind = kind or self._choose("stop", "signal", "signal", "approve")
        return line(kind, text=f"yes-{self._stops}-until-{self._until()}")

    def _question(self, answer: str = "yes") -> Line:
        """The script ends at a no. Signals `beside` the question cause a replay while it is open."""
        beside = [self.stop("signal"), self.stop("signal")] if self._choose("is_open", False, False, True) else []
        until = beside[-1]["text"].rpartition("-")[2] if beside else self._until()
        text = f"{answer}-amount-{'beside-' * bool(beside)}until-{until}"
        return line(self._choose("question", "approve", "approve", "ask"), text=text, beside=beside)

    def _inner(self, *lines: Line, only_in: str = "") -> Line:
        return line("inner", lines=lines, is_child=self._choose("is_child", False, True), only_in=only_in)

    def units(self) -> Edit:
        """One version gives its inner workflow cents, and the other one dollars."""
        amount = self._edited(line("add", text="4200"), line("add", text="42"))
        first = self.stop()
        inner = self._inner(self.stop(), *self._edited(None, line("add", text="00")), PAY)
        return Edit(
            [*amount, first, self._inner(inner) if self._choose("is_deep", False, False, True) else inner],
            may=("held",),
        )

    def moved_approval(self) -> Edit:
        first, question = self.stop(), self._question()
        lines = [first, *self._edited(question, None), self._inner(*self._edited(None, question), PAY)]
        return Edit(lines, may=("held", "asked again"), needs_approval=True)

    def dropped_workflow(self) -> Edit:
        return Edit([self.stop(), *self._edited(self._inner(PAY, only_in=self._old), PAY)], may=("held",))

    def dropped_approval(self) -> Edit:
        question = self._question(self._choose("answer", "yes", "no"))
        # A new approval in its place would be the same one with another text.
        return Edit([*self._edited(question, None), self.stop("signal"), PAY], may=("held",))

    def proposal(self) -> Edit:
        """A person approves what a model or a pure step has proposed, and the prompt is edited."""
        by = self._choose("by", *PROPOSERS)
        lines = [*self._edited(propose(by, "40"), propose(by, "900")), self._question()]
        after = self._choose("after", "nothing", "wait", "effect")
        lines += [call("notify", "notified")] if after == "effect" else []
        lines += [] if after == "nothing" else [self.stop()]
        may = ("asked again", "held after an effect", *["paid_again"] * (by != "pure"))
        return Edit([*lines, PAY], may, twice=("proposed",), needs_approval=True, can_keep=True)

    def same_proposal(self) -> Edit:
        """The code is new, and the proposal is not."""
        lines = [propose(self._choose("by", *PROPOSERS), "40"), *self._edited(call("peek", "a"), call("peek", "b"))]
        return Edit([*lines, self._question(), call("notify", "notified"), self.stop(), PAY], needs_approval=True)

    def question_text(self) -> Edit:
        question = self._question()
        reworded = question | {"text": f"please-{question['text']}"}
        # The first version then skips the question of the second.
        return Edit(
            [*self._edited(question, reworded), self.stop(), PAY],
            ("asked again", "held on the way back"),
            needs_approval=True,
        )

    def _judge(self) -> list[Line]:
        return self._edited(propose("proxy", "verdict", "style"), propose("proxy", "verdict", "kind style"))

    def instructions(self) -> Edit:
        return Edit([*self._judge(), self._question(), PAY], may=("changed_prompt",), needs_approval=True)

    def third_prompt(self) -> Edit:
        """A judge is reworded, and another one is put before it."""
        lines = [*self._edited(None, propose("proxy", "verdict", "safety")), *self._judge(), self.stop(), PAY]
        return Edit(lines, may=("held", "asked again", "changed_prompt", "paid_again"), twice=("proposed",))

    def prompt_after_wait(self) -> Edit:
        """The code sends its messages again after a wait. A `sleep` then causes another replay with the same code."""
        again = self._judge() if self._choose("is_same", True, False) else [propose("proxy", "verdict", "safety")]
        lines = [*self._judge(), self.stop(), PAY, *again, line("sleep", ms=500)]
        return Edit(lines, may=("changed_prompt",), is_last=True)

    def _above_value(self, edit: str) -> list[Line]:
        edits = {
            "pure call": (None, call("peek", "a")),
            "pure argument": (call("peek", "a"), call("peek", "b")),
            "sleep": (None, line("sleep", ms=1)),
            "read above": (None, line("now", text="log")),
        }
        return self._edited(*edits.get(edit, (None, None)))

    def deadline(self) -> Edit:
        """The times before and after a wait stay on their sides of it."""
        edit = self._choose("change", "pure call", "pure argument", "sleep", "read above", "read below", "read below")
        below = self._edited(line("now", text="log"), None) if edit == "read below" else []
        lines = [*self._above_value(edit), line("now", text="offered"), *below, line("clock", text="expired")]
        lines += [self.stop(), line("now", text="accepted"), line("clock", text="closed"), self.stop()]
        return Edit([*lines, line("order", names=["offered", "expired", "accepted", "closed"]), PAY])

    def reference(self) -> Edit:
        """A UUID is the label or an argument of a call."""
        above = self._above_value(self._choose("change", "pure call", "pure argument", "sleep"))
        used = call(self._choose("step", "mail", "pay"), "billed", uuid=self._choose("uuid", "label", "argument"))
        return Edit([*above, used, self.stop()])

    def arguments(self) -> Edit:
        step, rule = self._choose("step", "mail", "pay"), self._choose("rule", "hold", "hold", "keep", "repeat")
        lines = [*self._edited(*(call(step, f"sent {text}", if_changed=rule) for text in "ab")), self.stop()]
        if rule == "repeat":
            return Edit(
                lines,
                may=("asked again", "held at a question", "held on the way back", "unmatched_calls"),
                twice=("sent",),
            )
        return Edit(lines, may=("held",) * (rule == "hold"), can_keep=True)

    def added_call(self) -> Edit:
        lines = [*self._edited(None, call("mail", "sent")), self.stop(), PAY]
        return Edit(lines, may=("held at a question", "unmatched_calls"))

    def renamed_step(self) -> Edit:
        if self._choose("is_once", True, False):
            return Edit([*self._edited(PAY, call("transfer", "paid {}")), self.stop()], may=("held",))
        lines = [*self._edited(call("mail", "sent a"), call("post", "sent b")), self.stop()]
        return Edit(lines, may=("held at a question", "unmatched_calls"), twice=("sent",))


EDITS = {
    "units": 4,
    "moved_approval": 2,
    "dropped_workflow": 1,
    "dropped_approval": 1,
    "proposal": 8,
    "same_proposal": 1,
    "question_text": 1,
    "instructions": 1,
    "third_prompt": 2,
    "prompt_after_wait": 1,
    "deadline": 4,
    "reference": 1,
    "arguments": 2,
    "added_call": 1,
    "renamed_step": 1,
}
"""The methods of `Editor` that write an edit, with their weights."""
