"""A test of agents_support.py that needs no model."""

# run: rm crane.toml
# run: python -c 'import test_agents_support as tests; tests.test_refunds_after_an_approval(); print("passed")'
# prints: passed
import crane
from agents_support import support
from crane.testing import ToolCall


def test_refunds_after_an_approval() -> None:
    with crane.testing.server(replay=True) as server:
        model = server.model(ToolCall("refund", order=7), "It is refunded.")
        run = support.start("ada", "Please refund order 7.")
        server.approve(run)
        assert run.result() == "It is refunded."
        assert model.requests[1].messages[-1].text == "Order 7 of ada is refunded."
