"""What the fake model says. It reads the stage of a conversation from marks in the prompt and in the tools' results.

Like a real model, it words every answer differently, so an answer that is paid again also changes what follows.
"""

import json
import re
import secrets
from dataclasses import dataclass, field
from typing import Any

_ARGUMENTS: dict[str, dict[str, Any]] = {
    "get_order": {"order": "A-17"},
    "refund": {"order": "A-17", "cents": 4200},
    "submit": {"answer": "done"},
}


@dataclass
class Reply:
    """An answer, apart from its wire. `stage` names its place in the conversation."""

    stage: str
    text: str = ""
    calls: list[tuple[str, dict[str, Any]]] = field(default_factory=list[tuple[str, dict[str, Any]]])


def reply(model: str, ticket: str, said: str, offered: list[str]) -> Reply:
    """Answers a conversation, whose JSON is `said`."""
    words = f"wording-{secrets.token_hex(6)}"

    def tool(name: str) -> str:
        """Frameworks put prefixes before the names of some tools."""
        return next((one for one in offered if one.endswith(name)), "")

    if about := re.search(r"ABOUT<(.*?)>", said):
        return Reply(f"about {about[1]}", f"ANSWER<{about[1]}> {words}")
    if use := re.search(r"USE<(\w+)>", said):
        return Reply("use", calls=[(tool(use[1]), {"ticket": ticket})])
    if turns := re.search(r"TURNS<(.*?)>", said):
        return _follow(turns[1].split(), said, offered, words)
    if pages := re.search(r"PAGES<(\d+)>", said):
        read = said.count("PAGE-TEXT")
        calls = [("read_page", {"url": words})] if read < int(pages[1]) else []
        return Reply(f"page {read}", "" if calls else "done", calls)
    if model == "policy" or not offered:
        text = f"POLICY-SAYS yes, {words}"
        return Reply("policy", calls=[("final_answer", {"answer": text})]) if offered else Reply("policy", text)

    if "ORDER-FOUND" not in said:
        calls = [(tool("get_order"), {"order": f"{ticket}/{item}"}) for item in ("teapot", "cup")]
        # smolagents drops all results of a turn in which one call has failed.
        if "WAREHOUSE-DOWN" in said:
            return Reply("look up again", calls=calls)
        return Reply("look up", calls=[*calls, (tool("check_stock"), {"item": f"{ticket}/teapot"})])
    if tool("ask_policy") and "POLICY-SAYS" not in said:
        return Reply("ask", calls=[(tool("ask_policy"), {"task": f"May we refund {ticket}? {words}"})])
    if tool("transfer_to_billing"):
        return Reply("hand off", calls=[("transfer_to_billing", {})])
    receipt = re.search(r"RECEIPT-[0-9a-f]+", said)
    if not receipt:
        # It insists after an error, which only the guard can make harmless.
        stage = "insist" if "SORRY-" in said else "refund"
        return Reply(stage, calls=[(tool("refund"), {"order": f"{ticket}/teapot", "note": f"SORRY-{words}"})])
    outcome = {"receipt": receipt[0], "summary": words}
    if tool("final_answer"):
        return Reply("report", calls=[("final_answer", {"answer": json.dumps(outcome)})])
    if name := tool("final_result") or tool("Outcome"):
        return Reply("report", calls=[(name, outcome)])
    return Reply("report", json.dumps(outcome))


def _follow(turns: list[str], said: str, offered: list[str], words: str) -> Reply:
    """Takes the first turn whose tools are on offer and have not been called. `+` joins the tools of one turn."""
    for turn in turns:
        names = turn.split("+")
        if set(names) <= set(offered) and f'"name": "{names[0]}"' not in said:
            return Reply(turn, calls=[(name, _ARGUMENTS.get(name, {})) for name in names])
    return Reply("report", words)
