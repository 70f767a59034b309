"""Random programs in which each effect depends on all that came before it."""

from random import Random

from workflows.programs import (
    Program,
    attempt,
    branch,
    call,
    gather,
    loop,
    race,
    step,
    throw,
    value,
    wait,
    workflow,
)

EQUAL = "equal"
"""The text of calls that differ only by their occurrence."""


class Generator:
    """Makes one program. The text of a call is `PLACE LAST~EXTRA`, where only `EXTRA` is not known in advance.

    With `fresh`, some inputs have a uuid that no replay repeats. `options` are added to each call.
    """

    def __init__(self, seed: int, *, fresh: bool = False, **options: str) -> None:
        self._random = Random(seed)
        self._fresh = fresh
        self._options = options
        # A kill can leave an at-most-once call unknown, and then less of the run can be checked.
        self._targets = ["mail", "mail", "post", "book"] + ["charge", "bill", "pay"] * (seed % 4 == 0)
        self.signals = 0
        """The most signals that the program can take."""
        self.program = [self._call(), *self._sequence(3, 1), self._call()]

    def _sequence(self, depth: int, turns: int) -> list[Program]:
        return [self._part(depth, turns) for _ in range(self._random.randint(1, 2 + (depth == 3)))]

    def _part(self, depth: int, turns: int) -> Program:
        random = self._random
        kinds = ["call"] * 4 + ["wait", "value", "failure"]
        kinds += ["gather", "gather", "race", "race", "loop", "branch", "step", "step", "workflow"] * (depth > 0)

        def body(turns: int = turns) -> list[Program]:
            return self._sequence(depth - 1, turns)

        match random.choice(kinds):
            case "call":
                return self._call()
            case "wait":
                return self._wait(turns)
            case "value":
                return [value(random.choice(["{uuid}", "{now}", "{random}"])), self._call()]
            case "failure":
                return attempt(self._failure(depth), self._call())
            case "gather":
                return gather(*([*body(), self._call("{ticket}")] for _ in range(random.randint(2, 3))))
            case "race":
                rival = self._wait(turns) if random.random() < 0.4 else self._call()
                return race(*random.sample([rival, [self._call(), *body()]], 2), then=self._call())
            case "loop":
                return loop(2, *body(turns * 2))
            case "branch":
                return branch(body(), body())
            case "step":
                return step(*body())
            case _:
                return workflow(*body())

    def _call(self, extra: str = "", fail: str = "") -> Program:
        random = self._random
        target = random.choice(self._targets)
        text = "{place} {last}~" + ("{uuid4}" if not extra and random.random() < 0.3 * self._fresh else extra)
        how: dict[str, object] = {"receipt": True, "ms": random.choice([0, 0, 5, 20, 60])}
        options: dict[str, object] = {**self._options}
        if fail:
            how["fail"] = fail
        elif random.random() < 0.05 and target in ("mail", "book"):
            how["fail"], options["retry"] = "once", {"initial": "10ms"}
        elif random.random() < 0.1 and not extra:
            target, text, how["ms"] = "post", EQUAL, 0
        return call(target, text, how=how, **options)

    def _wait(self, turns: int) -> Program:
        duration = f"{self._random.choice([1, 30, 150])}ms"
        if self._random.random() < 0.6:
            return wait("sleep", duration)
        self.signals += turns
        return wait("signal", "word", **self._random.choice([{}, {"timeout": duration, "default": "silence"}]))

    def _failure(self, depth: int) -> Program:
        """A program that raises `Declined`. It has no choices, because the result does not show what it did."""
        random = self._random
        if depth and random.random() < 0.5:
            return random.choice([step, step, workflow])(self._failure(depth - 1))
        before = call("mail", "{place} {last}~", how={"receipt": True}, **self._options)
        return [before, self._call(fail="declined") if random.random() < 0.7 else throw("declined")]
