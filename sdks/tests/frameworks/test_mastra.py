"""Mastra passes its own context to every tool, which must neither keep a step from running nor be lost in a replay."""

from frameworks.lab import Lab

FLOW = "mastra_agent.desk"


def test_refunds_once_to_account_from_context_after_slow_approval(lab: Lab):
    # With a single slot, a wait suspends the function at once.
    lab.hire(FLOW, slots=1)
    ticket = lab.start(FLOW)
    ticket.suspended()
    ticket.post(f"steps/{lab.site.server.question(ticket.id).step}/approve")

    ticket.expect_one_refund()
    assert "start 2" in ticket.account.points, ticket.describe()
    assert ticket.paid() == {"look up": 1, "refund": 1, "report": 1}, ticket.describe()
    assert sorted(ticket.account.effects) == ["check_stock", "get_order", "get_order", "pay ada", "refund"]
    # The points of the tests are requests outside of steps.
    others = [one for one in ticket.get()["warnings"] if "shop.mjs" not in one["message"]]
    assert not others, others
