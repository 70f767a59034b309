"""What the console finds in texts of the API. They are literal here, because stored runs have them in these words."""

import json

from fixtures import Desk
from kit.browser import Browser

CASES: list[tuple[str, dict[str, object], object]] = [
    ("asksForBudget", {"text": "budget exhausted (usd)"}, True),
    ("asksForBudget", {"text": "budget exhausted (usd)", "approvers": {}}, False),
    ("exhaustedLimit", {"error": "budget exhausted (tokens)"}, "tokens"),
    ("failedAddress", {"error": "order.pay.1: declined: no funds"}, "order.pay.1"),
    ("errorOf", {"error": "order: declined", "workflow": "order"}, "declined"),
    ("lacksRetryGuard", {"status": 422, "message": "unknown field `refuse_unknown_outcomes`"}, True),
    ("editedArguments", {"text": 'paid\n(A person has changed the arguments to {"n":1}.)'}, '{"n":1}'),
    ("waitsForDoubt", {"waiting_for": {"kind": "retry"}}, True),
    ("isRetrying", {"retrying": 1}, True),
    ("isRetrying", {"retrying": 1, "calls_in_doubt": ["pay"]}, False),
]


def test_unpacks_each_form(browser: Browser, node: Desk) -> None:
    browser.open(f"{node.url}/#/runs")
    found = browser.run(f"""
        const compat = await import(location.origin + '/console/js/compat.js');
        return {json.dumps(CASES)}.map(([name, given]) => compat[name](given))""")
    assert found == [expected for _, _, expected in CASES]
