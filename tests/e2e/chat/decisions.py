"""The requests that decide approvals, for tests that send what no stock client would."""

import copy


def asking(chat, script):
    """Starts a turn that asks for an approval, and returns its answer in the form of the AI SDK."""
    chat.say(script.ticket)
    answer = chat.messages()[-1]
    assert answer["metadata"]["status"] == "asking"
    return answer


def decided(answer, approved=True, **changes):
    """The body with which the AI SDK decides the open approvals of an answer."""
    answer = copy.deepcopy(answer)
    for part in answer["parts"]:
        if part.get("state") == "approval-requested":
            part |= {"state": "approval-responded", "approval": {**part["approval"], "approved": approved}, **changes}
    return {"messages": [answer], "messageId": answer["id"], "trigger": "submit-message"}


def resumed(approval, approved=True):
    """The same for AG-UI."""
    resume = [{"interruptId": approval, "status": "resolved", "payload": {"approved": approved}}]
    return {"threadId": "t", "runId": "r", "messages": [], "tools": [], "context": [], "resume": resume}


def approval_of(answer):
    return next(part["approval"]["id"] for part in answer["parts"] if part.get("state") == "approval-requested")
