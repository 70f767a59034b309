"""A test of openai_agents.py that needs no key and no network. Run it with pytest."""

import crane
from crane.testing import ToolCall
from openai_agents import support


def test_refunds_after_an_approval() -> None:
    with crane.testing.server(replay=True) as server:
        model = server.model(ToolCall("refund", order="A-17", cents=4200), "It is refunded.")
        run = support.start("Order A-17 arrived broken.")
        server.approve(run)
        assert run.result() == "It is refunded."
        assert model.requests[1].messages[-1].text == "refunded 4200 cents for A-17"
