"""Google ADK. Its client uses aiohttp, since that is installed."""

from google.adk.agents import Agent, LoopAgent, ParallelAgent, SequentialAgent
from google.adk.models import Gemini
from google.adk.models.lite_llm import LiteLlm
from google.adk.runners import InMemoryRunner
from google.adk.tools import ToolContext
from google.genai import types

import crane
from crane._engine.scope import current
from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import effect, publish, question
from frameworks.ways import accounts

MODEL = "gemini-2.5-flash"


@crane.step(pure=True)
def get_order(order: str, tool_context: ToolContext) -> str:
    """Looks up an order."""
    tool_context.state["orders"] = [*tool_context.state.get("orders", []), order]
    tool_context.state["user:name"] = "ada"
    return effect("read")


@crane.step(idempotent=False, approve=True)
async def refund(order: str, cents: int, tool_context: ToolContext) -> str:
    """Pays money back, and ends the loop."""
    tool_context.actions.escalate = tool_context.actions.skip_summarization = True
    return effect(f"refund to {tool_context.state.get('user:name')}")


async def converse(ticket: str, agent: Agent) -> list[object]:
    runner = InMemoryRunner(agent, app_name="shop")
    events = await runner.run_debug(question(ticket), user_id="ada", session_id="chat", quiet=True)
    session = await runner.session_service.get_session(app_name="shop", user_id="ada", session_id="chat")
    return [await publish(f"{len(events)} events"), session.state]


def looping(model: object) -> LoopAgent:
    agent = Agent(name="desk", model=model, instruction="Orders: {orders?}", tools=[get_order, refund])
    return LoopAgent(name="loop", sub_agents=[agent], max_iterations=3)


async def support(ticket: str) -> list[object]:
    agent = Agent(name="desk", model=MODEL, instruction=desk.instructions, tools=[desk.get_order, desk.refund])
    return await converse(ticket, agent)


async def state_and_actions(ticket: str) -> list[object]:
    return await converse(ticket, looping(MODEL))


async def addressed(ticket: str) -> list[object]:
    """The framework invents the ids of Gemini's calls."""
    url = crane.model_url("gemini") if current.get() else None
    return await converse(ticket, looping(Gemini(model=MODEL, base_url=url)))


async def through_litellm(ticket: str) -> list[object]:
    return await converse(ticket, looping(LiteLlm(model="openai/gpt-4o-mini")))


async def parallel(ticket: str) -> list[object]:
    """The first writer ends last, and the editor reads them in that order."""
    account = accounts[ticket]
    account.stop_at = "model, about tea: working"
    writers = [
        Agent(
            name=name,
            model=MODEL,
            instruction=f"ABOUT<{name}>",
            after_agent_callback=lambda callback_context: account.may_continue.set(),
        )
        for name in ("tea", "cups")
    ]
    editor = Agent(name="editor", model=MODEL)
    stages = [ParallelAgent(name="writers", sub_agents=writers), editor]
    runner = InMemoryRunner(SequentialAgent(name="report", sub_agents=stages))
    events = await runner.run_debug(ticket, quiet=True)
    return [await publish(events[-1].content.parts[0].text)]


def blocking(ticket: str) -> str:
    """`Runner.run` has a thread of its own."""
    runner = InMemoryRunner(Agent(name="desk", model=MODEL, tools=[desk.get_order, desk.refund]))
    runner.auto_create_session = True
    message = types.Content(role="user", parts=[types.Part(text=question(ticket))])
    *_, last = runner.run(user_id="ada", session_id="chat", new_message=message)
    return last.content.parts[0].text
