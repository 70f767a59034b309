"""CrewAI."""

from crewai import Agent, Crew, Task
from crewai.tools import tool

from frameworks.apps.styles import desk
from frameworks.apps.styles.desk import get_order, question, refund


def crew(ticket: str) -> Crew:
    tools = [tool(get_order), tool(refund)]
    agent = Agent(role="desk", goal=desk.instructions, backstory="A clerk.", llm="openai/gpt-4o-mini", tools=tools)
    return Crew(agents=[agent], tasks=[Task(description=question(ticket), expected_output="A report.", agent=agent)])


def support(ticket: str) -> str:
    return crew(ticket).kickoff().raw


async def awaited(ticket: str) -> str:
    return (await crew(ticket).kickoff_async()).raw
