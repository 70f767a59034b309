"""Decides whether an undisturbed run of a random program could have had a result and its effects.

The checker follows the program. It takes the free choices (winners, values, signals) from the result, and the output
of each call from the journal: that of the last execution of the call's key, since a finished call never runs again.
"""

from collections import Counter, defaultdict
from typing import Any, cast

from workflows.generator import EQUAL
from workflows.programs import AT_MOST_ONCE, Program

Execution = dict[str, str]


class _Declined(Exception):
    pass


class _Impossible(Exception):
    pass


def repeated_effects(executions: list[Execution]) -> list[str]:
    """What must not happen in any run, whether it has ended or not."""
    keys: defaultdict[str, set[str]] = defaultdict(set)
    for execution in executions:
        if execution["text"] != EQUAL:
            keys[execution["text"].split()[0]].add(execution["key"])
    counts = Counter(execution["key"] for execution in executions if execution["target"] in AT_MOST_ONCE)
    texts = Counter(key for key, _ in {(execution["key"], execution["text"]) for execution in executions})
    return [
        *(f"the call at {place} was paid twice: {sorted(paid)}" for place, paid in keys.items() if len(paid) > 1),
        *(f"{key} is at most once, and was paid twice" for key, count in counts.items() if count > 1),
        *(f"{key} had several inputs" for key, count in texts.items() if count > 1),
    ]


def impossible_result(program: Program, result: Any, executions: list[Execution]) -> list[str]:
    """What is wrong with a completed run."""
    model = _Model(executions)
    try:
        expected = model.scope(program, result, "p", "start")
    except _Impossible as error:
        return [str(error)]
    wrong = [f"the result is {result}, and its effects give {expected}"] * (result != expected)
    wrong += [f"nothing in the result made {left}" for left in model.unused.values() if left]
    return wrong + [f"the signal {data} was taken twice" for data, count in model.signals.items() if count > 1]


def tail(value: Any, last: str) -> str:
    """The `{last}` behind a value."""
    if isinstance(value, list) and value:
        return tail(cast(Any, value[-1]), last)
    return value if isinstance(value, str) else last


def _at(value: Any, key: int | str) -> Any:
    try:
        return value[key]
    except (TypeError, LookupError):
        return None


class _Model:
    def __init__(self, executions: list[Execution]) -> None:
        self.unused: defaultdict[tuple[str, str], list[Execution]] = defaultdict(list)
        self.signals = Counter[str]()
        for execution in {execution["key"]: execution for execution in executions}.values():
            self.unused[execution["target"], execution["text"].partition("~")[0]].append(execution)

    def scope(self, body: Program, seen: Any, place: str, last: str) -> Any:
        tickets: list[int] = []
        value = self.follow(body, seen, place, last, tickets)
        if sorted(tickets) != list(range(len(tickets))):
            raise _Impossible(f"the branches of {place} drew the tickets {tickets}")
        return value

    def follow(self, program: Program, seen: Any, place: str, last: str, tickets: list[int]) -> Any:
        def part(program: Program, seen: Any, name: object, last: str = last) -> Any:
            return self.follow(program, seen, f"{place}.{name}", last, tickets)

        if not isinstance(program, dict):
            values: list[Any] = []
            for index, item in enumerate(program):
                values.append(part(item, _at(seen, index), index, last))
                last = tail(values[-1], last)
            return values
        node = cast(dict[str, Any], program)
        match node["op"]:
            case "call":
                return self.call(node, seen, place, last, tickets)
            case "wait":
                return self.wait(node, seen, place)
            case "value":
                return str(seen)
            case "step" | "workflow":
                return self.scope(node["body"], seen, place, last)
            case "gather":
                return [part(item, _at(seen, index), index) for index, item in enumerate(node["branches"])]
            case "race":
                winner = _at(seen, 0)
                if winner not in range(len(node["branches"])):
                    raise _Impossible(f"the race at {place} has the winner {winner}")
                values = [
                    None if index != winner and _at(item, "op") == "wait" else part(item, _at(seen[2], index), index)
                    for index, item in enumerate(node["branches"])
                ]
                return [winner, part(node["then"], seen[1], "then", str(winner)), values]
            case "loop":
                return self.follow([node["body"]] * node["turns"], seen, place, last, tickets)
            case "branch":
                return part(node["branches"][ord(last[-1]) % 2], seen, ord(last[-1]) % 2)
            case "attempt":
                try:
                    return part(node["body"], None, "body")
                except _Declined:
                    return {"caught": "Declined", "then": part(node["handler"], _at(seen, "then"), "handler")}
            case _:
                raise _Declined

    def call(self, node: dict[str, Any], seen: Any, place: str, last: str, tickets: list[int]) -> str:
        known, _, extra = node["text"].partition("~")
        text = known.format(place=place, last=last)
        candidates = self.unused[node["target"], text]
        if not candidates:
            raise _Impossible(f'{node["target"]} was never called with "{text}"')
        execution = next((item for item in candidates if item["receipt"] == seen), candidates[0])
        candidates.remove(execution)
        if extra == "{ticket}":
            tickets.append(int(execution["text"].partition("~")[2]))
        if node["how"].get("fail") == "declined":
            raise _Declined
        return execution["receipt"]

    def wait(self, node: dict[str, Any], seen: Any, place: str) -> Any:
        if node["kind"] == "sleep":
            return None
        if str(seen).startswith("word"):
            self.signals[seen] += 1
        elif "default" not in node["options"] or seen != node["options"]["default"]:
            raise _Impossible(f"the wait at {place} returned {seen}")
        return seen
