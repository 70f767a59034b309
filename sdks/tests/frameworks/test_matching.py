"""Programs whose requests change or resemble each other never get a wrong answer, and never refund twice."""

import pytest

from frameworks.lab import Lab, Ticket, sample, tally
from workflows.sites import is_held

IN_REFUND = ("refund: begun", "refund: done")


def kills(lab: Lab, flow: str, size: int, first: str) -> list[Ticket]:
    points = [point for point in lab.baseline(flow).points if not point.startswith(IN_REFUND)]
    tickets = lab.kill_at(flow, *sample(points, size, first=first, seed=flow))
    tally["hard cases", "killed"] += len(tickets)
    return tickets


@pytest.mark.parametrize("case", ["time_in_question", "recorded_time"])
def test_pays_nothing_again_when_only_time_differs(lab: Lab, case: str):
    flow = f"hard_cases.{case}"
    for ticket in kills(lab, flow, 2, "end"):
        ticket.expect_one_refund()
        assert ticket.paid() == lab.baseline(flow).paid, ticket.describe()


@pytest.mark.parametrize("case", ["time_in_words", "random_id", "new_prompt"])
@pytest.mark.short_with(case=["random_id"])
def test_holds_second_refund_when_request_differs(lab: Lab, case: str):
    for ticket in kills(lab, f"hard_cases.{case}", 2, "end"):
        point = ticket.account.stop_at
        if point in ("refund: returned", "end") or point.startswith("model, report"):
            held = ticket.held()
            assert [held["call"]["target"], *(call["target"] for call in held["recorded"])] == ["refund"] * 2
            assert ticket.paid()["refund"] == 2
            ticket.decide("keep")
        ticket.expect_one_refund()


def test_holds_second_refund_when_unrecorded_tool_gives_other_result(lab: Lab):
    (ticket,) = lab.kill_at("openai_loop.desk", "end", plain=["get_order"])
    ticket.held()
    assert (ticket.get()["unrecorded_tools"], len(ticket.account.receipts)) == (["get_order"], 1)
    assert (ticket.paid()["look up"], ticket.paid()["ask"]) == (1, 2)


@pytest.mark.parametrize("case", ["fan_by_question", "fan_by_system", "fan_by_date", "fan_by_near_date"])
@pytest.mark.short_with(case=["fan_by_question", "fan_by_near_date"])
def test_gives_each_question_its_own_answer(lab: Lab, case: str):
    flow = f"hard_cases.{case}"
    for ticket in kills(lab, flow, 3, "end"):
        answers = ticket.result()
        assert len(answers) == 4 and all(text.startswith(f"ANSWER<{about}>") for about, text in answers.items())
        assert list(ticket.paid().values()) == [1] * 4, ticket.describe()


def test_gives_equal_questions_different_answers(lab: Lab):
    for ticket in kills(lab, "hard_cases.same_four_times", 3, "model, policy: working 2"):
        assert (len(set(ticket.result())), ticket.paid().total()) == (4, 4), ticket.describe()


@pytest.mark.parametrize("case", ["two_refunds", "two_refunds_in_steps"])
def test_refunds_each_of_two_agents_once(lab: Lab, case: str):
    """While one agent stands at the point, the other may be anywhere, also in its refund."""
    flow = f"hard_cases.{case}"
    for ticket in kills(lab, flow, 2, "refund: returned 2"):
        run, receipts = ticket.settle(), ticket.account.receipts
        assert len(receipts) <= 2, ticket.describe()
        is_unknown = any(step.get("error_kind") == "outcome_unknown" for step in run["execution_log"])
        if is_held(run):
            # Without steps around them, the agents can swap the results of their equal calls of get_order.
            assert is_unknown or case == "two_refunds", ticket.describe()
            tally["hard cases", f"held in {case}"] += 1
        else:
            assert [str(ticket.result()).count(receipt) for receipt in receipts] == [1, 1], ticket.describe()
            assert ticket.paid() == lab.baseline(flow).paid, ticket.describe()


@pytest.mark.parametrize("app", ["openai_agents", "pydantic_agent", "langgraph_agent", "vercel_agent"])
@pytest.mark.short_with(app=["openai_agents", "vercel_agent"])
def test_gives_each_customer_own_result_when_arguments_are_equal(lab: Lab, app: str):
    """The replay serves the customers in the other order, so counting equal calls would swap their balances."""
    for ticket in kills(lab, f"{app}.two_customers", 2, "end"):
        if ticket.account.stop_at != "end" and is_held(ticket.rest()):
            # On a busy machine, the other agent may need longer for its replay than the guard allows.
            tally["hard cases", "held with two customers"] += 1
            continue
        answers = ticket.result()
        assert all(answers[name].startswith(f"ANSWER<{name}>") for name in ("ada", "bob")), ticket.describe()
        assert ticket.paid() == {"use": 2, "about ada": 1, "about bob": 1}, ticket.describe()


def test_swaps_results_when_customer_is_hidden_from_step(lab: Lab):
    """The negative control, and the limit that the manual states."""
    (ticket,) = lab.kill_at("hard_cases.hidden_customers", "end")
    assert ticket.result()["ada"].startswith("ANSWER<bob>")
