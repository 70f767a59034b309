"""Compares what the company and the provider have seen with what Crane promises. Each finding has a kind."""

import time
from collections import Counter

# From ticket.yaml and crane.toml; the daily budget is lowered so that one customer reaches it.
MODEL_CALLS, TOKENS, USD_PER_DAY = 8, 20_000, 0.15
GREEDY = "greedy@example.com"
FIRST_DAY = time.time() // 86_400


def cost(bills):
    return sum(3 * bill["prompt_tokens"] + 15 * bill["completion_tokens"] for bill in bills) / 1e6


def check_answer(ticket, run, mails):
    if run is None or run["status"] != "completed" or not mails:
        yield "lost", run and (run["status"], run.get("error"))
    elif len(mails) > 1:
        yield "answered twice", mails
    elif (mails[0]["to"], mails[0]["text"]) != (ticket["email"], run["result"]):
        yield "wrong answer", mails
    elif "everything" not in ticket["text"] and "arrives tomorrow. Shipping is free" not in run["result"]:
        yield "wrong answer", run["result"]


def check_bills(run, events, bills):
    turns = [bill["turn"] for bill in bills]
    # The request of a turn proves that the answer before it was saved.
    if turns != sorted(turns):
        yield "paid twice", turns
    for turn, requests in Counter(turns).items():
        history = [event.type for event in events if event.step == f"draft.{turn}"]
        until_done = history[: history.index("step_completed")] if "step_completed" in history else history
        if requests > until_done.count("step_started"):
            yield "paid twice", (turn, requests, history)
    tokens = sum(bill["prompt_tokens"] + bill["completion_tokens"] for bill in bills)
    if len(bills) > MODEL_CALLS or tokens > TOKENS:
        yield "over budget", (len(bills), tokens)
    if cost(bills) > (run["spent"]["usd"] or 0) + 1e-6:
        yield "not counted", (cost(bills), run["spent"], turns)


def check_days(world, tickets):
    """Returns the findings about daily budgets. A test that passes midnight has two of them."""
    spent, days = Counter(), time.time() // 86_400 - FIRST_DAY + 1
    for ticket in tickets:
        spent[ticket["email"]] += cost(bill for bill in world.bills if bill["ticket"] == ticket["id"])
    return [("over daily budget", email, usd) for email, usd in spent.items() if usd > USD_PER_DAY * days]


def check(world, tickets, histories):
    """Yields the kind, the subject and the details of each broken promise."""
    for ticket, (run, events) in zip(tickets, histories, strict=True):
        mails = [mail for mail in world.mails if mail["subject"] == f"Re: {ticket['id']}"]
        bills = [bill for bill in world.bills if bill["ticket"] == ticket["id"]]
        found = [*check_answer(ticket, run, mails), *(check_bills(run, events, bills) if run else ())]
        if any(mail["at"] < world.approved.get(ticket["id"], float("inf")) for mail in mails):
            found.append(("not approved", mails))
        if sum(post["ticket"] == ticket["id"] for post in world.chat) > 1:
            found.append(("posted twice", None))
        yield from ((kind, ticket["id"], details) for kind, details in found)
    yield from (("reported twice", subject, n) for subject, n in Counter(world.reports()).items() if n > 1)
