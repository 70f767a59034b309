"""The negative controls, each of which switches one rule off. Neither the node nor an SDK has a switch for that.

A rule of the node is switched off by a proxy that keeps from it what the rule depends on. The workers patch out those
that are only in an SDK.
"""

import json
import re
from typing import Any

from proxy import Proxy

RULES = {
    "drops": "a drop arrives as a cancel",
    "signal_order": "entries name no rules, and never say that their function has blocked",
    "signal_return": "nothing says that a function has left a signal unread",
    "signal_names": "a signal's name must be an id",
    "patient_undos": "nothing says that a body goes on after its call",
    "interruptible": "calls lack that option",
    "clean_up": "a clean-up arrives as an undo",
    "skipped_clean_up": "entries do not say what a cancel skips",
    "result_as_wait": "`result()` of a started run is an ordinary step",
    "set_order": "`asyncio.as_completed` and `asyncio.wait` use plain sets",
}
"""The name of each rule, and what happens without it."""

_ID = re.compile(r"[A-Za-z_][\w-]*", re.ASCII)

Entry = dict[str, Any]


class Censor(Proxy):
    """Stands between a worker and its node, and takes out of the requests what one rule needs."""

    def __init__(self, target: str, rule: str) -> None:
        super().__init__(target)
        self._rule = rule
        self._received: set[tuple[str, str]] = set()
        """The task and the id of each wait that has got its signal."""
        self._over: set[str] = set()
        self.edits, self.after_entries = self._edit, self._watch

    def _watch(self, entries: list[Entry], answers: list[dict[str, Any]]) -> None:
        for entry, answer in zip(entries, answers, strict=True):
            if answer["status"] == "over":
                self._over.add(entry["task"])
            for item in answer.get("record", ()):
                if "output" in item and item.get("target", "").startswith("signal:"):
                    self._received.add((entry["task"], item["id"]))

    def _edit(self, route: str, body: bytes) -> bytes:
        if route not in ("POST /work", "POST /work/calls"):
            return body
        request = json.loads(body)
        if self._rule == "patient_undos" and "holding" in request:
            stopped = {stop["task"] for exchange in self.exchanges for stop in exchange.response.get("stop", ())}
            request["holding"] = list(set(request["holding"]) - stopped - self._over)
        for entry in request.get("entries", ()):
            self._edit_entry(entry)
            for call in entry.get("calls", ()):
                self._edit_call(call)
        return json.dumps(request).encode()

    def _edit_entry(self, entry: Entry) -> None:
        match self._rule:
            case "drops" if "drop" in entry:
                entry["cancel"] = [*entry.pop("drop"), *entry.get("cancel", ())]
            case "signal_order":
                entry.pop("rules", None)
                entry.pop("blocked", None)
            case "signal_return":
                entry.pop("unread", None)
                for member in entry.keys() & {"cancel", "drop"}:
                    entry[member] = [id for id in entry[member] if (entry["task"], id) not in self._received]
            case "patient_undos":
                entry.pop("overdue", None)
            case "skipped_clean_up":
                entry.pop("if_cancelled", None)
            case _:
                pass

    def _edit_call(self, call: dict[str, Any]) -> None:
        options, wait = call.get("options", {}), call.get("wait", {})
        match self._rule:
            case "interruptible":
                options.pop("interruptible", None)
            case "result_as_wait" if call.get("step") == "result_run":
                options.pop("interruptible", None)
            case "clean_up" if "clean_up" in options:
                options["undo"] = options.pop("clean_up")
            case "signal_names" if "signal" in wait and not _ID.fullmatch(wait["signal"]):
                # The node refuses the empty name.
                wait["signal"] = ""
            case _:
                pass
