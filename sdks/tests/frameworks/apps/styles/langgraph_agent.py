"""LangChain and LangGraph."""

import operator
from typing import Annotated, TypedDict

from langchain.agents import create_agent
from langchain.tools import InjectedState, ToolRuntime, tool
from langchain_core.messages import ToolMessage
from langchain_core.runnables import RunnableConfig
from langchain_openai import ChatOpenAI
from langgraph.checkpoint.memory import InMemorySaver
from langgraph.graph import START, StateGraph
from langgraph.store.base import BaseStore
from langgraph.store.memory import InMemoryStore
from langgraph.types import Command, Send, interrupt

import crane
from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import effect, question

THREAD = {"configurable": {"thread_id": "chat"}}


def converse(ticket: str, refund: object, is_by_id: bool = False) -> list[str]:
    graph = create_agent("openai:desk", [tool(desk.get_order), tool(refund)], checkpointer=InMemorySaver())
    state = graph.invoke({"messages": [("user", question(ticket))]}, THREAD)
    while "__interrupt__" in state:
        asked = state["__interrupt__"][0]
        answer = confirm(asked.value)
        state = graph.invoke(Command(resume={asked.id: answer} if is_by_id else answer), THREAD)
    return [message.text for message in state["messages"]]


@crane.step(approve=True)
def confirm(text: str) -> str:
    effect(f"confirm {text}")
    return f"yes to {text}"


def command(ticket: str) -> list[str]:
    @crane.step(idempotent=False)
    def refund(order: str, cents: int, runtime: ToolRuntime) -> Command:
        """Pays money back."""
        return Command(update={"messages": [ToolMessage(effect("refund"), tool_call_id=runtime.tool_call_id)]})

    return converse(ticket, refund)


def interrupted(ticket: str) -> list[str]:
    @crane.step(idempotent=False)
    def refund(order: str, cents: int) -> str:
        """Pays money back."""
        return effect("refund") if interrupt(order) else "refused"

    return converse(ticket, refund)


def asked_twice(ticket: str, is_by_id: bool = False) -> list[str]:
    @crane.step(idempotent=False)
    def refund(order: str, cents: int) -> str:
        """Pays money back."""
        return effect(f"refund after {interrupt('order')} and {interrupt('amount')}")

    return converse(ticket, refund, is_by_id)


def resumed_by_id(ticket: str) -> list[str]:
    return asked_twice(ticket, is_by_id=True)


def injected(ticket: str) -> list[str]:
    @crane.step(idempotent=False, approve=True)
    def refund(order: str, cents: int, config: RunnableConfig, state: Annotated[dict, InjectedState]) -> str:
        """Pays money back."""
        return effect(f"refund in {config['configurable']['thread_id']} after {len(state['messages'])}")

    return converse(ticket, refund)


class Report(TypedDict):
    parts: Annotated[list[str], operator.add]


async def fan_out(ticket: str) -> list[str]:
    """Branches side by side, and a node that waits for a person."""
    model = ChatOpenAI(model="desk")

    @crane.step(pure=True)
    async def plan() -> list[Send]:
        return [Send("write", topic) for topic in ("tea", "cups")]

    async def route(_: Report) -> list[Send]:
        return await plan()

    async def write(topic: str) -> Report:
        return {"parts": [(await model.ainvoke(f"{ticket} ABOUT<{topic}>")).text]}

    async def review(report: Report) -> Report:
        return {"parts": [await desk.publish(interrupt(" ".join(report["parts"])))]}

    builder = StateGraph(Report).add_node(write).add_node(review).add_edge("write", "review")
    graph = builder.add_conditional_edges(START, route).compile(InMemorySaver())
    state = await graph.ainvoke({"parts": []}, THREAD)
    return (await graph.ainvoke(Command(resume=state["__interrupt__"][0].value), THREAD))["parts"]


@crane.step
async def remember(store: BaseStore, ticket: str) -> None:
    await store.aput((ticket,), "name", {"text": "Ada"})


MEMORY = crane.recorded(InMemoryStore(), reads=["asearch"])


async def store(ticket: str) -> list[object]:
    before = await MEMORY.asearch((ticket,))
    await remember(MEMORY, ticket)
    await desk.publish("memory")
    return [len(before), [item.value for item in await MEMORY.asearch((ticket,))]]


async def own_store(ticket: str) -> None:
    await remember(InMemoryStore(), ticket)
    await desk.publish("memory")


SAVER = InMemorySaver()


async def lasting_saver(ticket: str) -> None:
    graph = StateGraph(Report).add_node("note", lambda _: {"parts": ["noted"]}).add_edge(START, "note").compile(SAVER)
    await graph.ainvoke({"parts": []}, {"configurable": {"thread_id": ticket}})
    await desk.publish("graph")
