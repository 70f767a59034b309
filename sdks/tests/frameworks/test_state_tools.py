"""The tools of packages that work on a graph's state need no step, and all others still do."""

from importlib import import_module
from typing import Any

import kit
import pytest

import crane


@pytest.mark.filterwarnings("ignore::crane.ReplayWarning")
def test_only_tools_with_other_effects_are_unrecorded() -> None:
    def read_note() -> str:
        """Reads a channel, as the files of deepagents do."""
        return str(import_module("langgraph.config").get_config()["configurable"]["__pregel_read"]("todos", True))

    def shell() -> str:
        """Does something else."""
        return "done"

    def own() -> str:
        """Is the user's, and so may do more than it shows."""
        return read_note()

    def answer(request: kit.Request) -> kit.Reply:
        calls = [kit.Call("write_todos", {"todos": []}), *map(kit.Call, ["read_note", "shell", "own"])]
        return kit.Reply("done") if request.json["messages"][-1]["role"] == "tool" else kit.Reply(calls=calls)

    read_note.__module__ = shell.__module__ = "langchain"
    worker, asked = crane.Worker(), {"messages": [{"role": "user", "content": "Plan"}]}

    @worker.workflow
    async def awaiting() -> None:
        await agent.ainvoke(asked)

    @worker.workflow
    def blocking() -> None:
        agent.invoke(asked)

    crane.instrument()
    with kit.Model(answer) as model:
        chat = import_module("langchain_openai").ChatOpenAI(model="m", base_url=f"{model.url}/v1", api_key="none")
        todos = import_module("langchain.agents.middleware").TodoListMiddleware()
        agent: Any = import_module("langchain.agents").create_agent(chat, [read_note, shell, own], middleware=[todos])
        with crane.testing.server(worker, config=model.config()):
            for flow in (awaiting, blocking):
                (handle := flow.start()).result()
                assert handle.get().unrecorded_tools == ["own", "shell"]
