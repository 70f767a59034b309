"""The usual styles of the frameworks do the same without Crane, undisturbed, and replayed, and get no false warning."""

import pytest

from frameworks.ways import Way

ANSWERED = ["read", "confirm order", "confirm amount", "refund after yes to order and yes to amount"]
EFFECTS = {
    "clients.history": ["publish"],
    "clients.as_completed": ["draft", "publish"],
    "clients.pool": ["refund"],
    "clients.azure": ["refund"],
    "clients.with_requests": ["refund"],
    "clients.with_aiohttp": ["read", "refund", "publish"],
    "openai_agents.context": ["read", "refund to ada"],
    "openai_agents.streamed": ["read", "refund to ada"],
    "openai_agents.handoff": ["read", "hand off", "refund to ada"],
    "openai_agents.session": ["read", "refund", "publish"],
    "openai_agents.session_in_memory": ["publish"],
    "openai_agents.parallel": ["read", "read", "publish"],
    "openai_agents.history": ["refund"],
    "openai_agents.values": ["refund"],
    "pydantic_agent.dependencies": ["read", "refund of 4200"],
    "pydantic_agent.model_retry": ["read", "refund"],
    "pydantic_agent.history": ["read", "refund", "publish"],
    "pydantic_agent.delegation": ["read", "refund"],
    "langgraph_agent.store": ["publish"],
    "langgraph_agent.command": ["read", "refund"],
    "langgraph_agent.interrupted": ["read", "confirm A-17", "refund"],
    "langgraph_agent.asked_twice": ANSWERED,
    "langgraph_agent.resumed_by_id": ANSWERED,
    "langgraph_agent.injected": ["read", "refund in chat after 4"],
    "langgraph_agent.fan_out": ["publish"],
}
RESTARTED = {f"langgraph_agent.{name}" for name in ("interrupted", "asked_twice", "resumed_by_id")}
"""These call `interrupt` in an at-most-once step, which LangGraph then runs again from its beginning."""


@pytest.mark.parametrize("name", EFFECTS)
@pytest.mark.short_with(way=["replayed"])
def test_does_same_as_without_crane(way: Way, name: str):
    way.check(name, EFFECTS[name], warns="repeated_effect" if name in RESTARTED else "")


def test_result_that_does_not_fit_its_annotation_reaches_model(way: Way):
    way.check("openai_agents.wrong_annotation", ["refund"], warns="changed_value")


def test_step_that_writes_to_a_store_of_its_attempt_gives_a_warning(way: Way):
    way.check("langgraph_agent.own_store", ["publish"], warns="unrecorded_change")


def test_checkpointer_that_outlives_the_workflow_gives_a_warning(way: Way):
    way.check("langgraph_agent.lasting_saver", ["publish"], warns="unrecorded_io")


def test_run_has_one_trace_with_each_span_once(way: Way):
    turns = ["response", "read", "function", "", "response", "refund", "function", "", "response", ""]
    way.check("openai_agents.traced", ["begin", *turns, "agent", "", "end"])


@pytest.mark.parametrize("name", ["clients.pool", "clients.azure", "clients.with_requests", "clients.with_aiohttp"])
def test_budget_stops_first_request(way: Way, name: str):
    way.check_budget(name)
