"""Calls of the official MCP clients are steps, whose kind follows from the server's hints."""

import pytest

from frameworks.lab import Lab

TOOLS = ["balance", "freeze", "refund"]


@pytest.mark.parametrize("flow", ["mcp_python.all_tools", "mcp_node.all_tools"])
def test_repeats_only_unfinished_calls_that_hints_allow(lab: Lab, mcp: str, flow: str):
    ended, *within = lab.kill_at(flow, "end", *(f"{tool}: done" for tool in TOOLS), mcp=mcp)
    ended.expect_one_refund()
    assert ended.account.effects == TOOLS
    for tool, ticket in zip(TOOLS[:2], within, strict=False):
        ticket.expect_one_refund()
        assert sorted(ticket.account.effects) == sorted([*TOOLS, tool])
    paying = within[2]
    assert paying.end("failed")["unknown_outcomes"] and paying.account.effects == TOOLS


def test_repeats_all_calls_without_instrument(lab: Lab, mcp: str):
    """The negative control."""
    (ticket,) = lab.kill_at("mcp_python.all_tools", "end", mcp=mcp, instrument=False)
    assert ticket.account.effects == TOOLS * 2


def test_records_calls_that_framework_makes(lab: Lab, mcp: str):
    (ticket,) = lab.kill_at("openai_agents.with_mcp", "end", mcp=mcp)
    assert ticket.result().startswith("ANSWER<RECEIPT-")
    assert (ticket.account.effects, ticket.paid().total()) == (["balance"], 2)
    assert not ticket.get().get("unrecorded_tools")
