"""What LangChain's middleware redacts, blocks or summarizes reaches no page."""

import re
from importlib import import_module
from typing import Any

import httpx
import kit

import crane

ENDS = {"redact": "completed", "object": "completed", "block": "failed"}


def answer(request: kit.Request) -> str:
    return "HIDDEN-summary" if "Summarize" in str(request.json) else "Write to HIDDEN-address@example.com"


def read(ticket: crane.ChatPass, text: str, first: str = "ai-sdk") -> str:
    """Sends a message in the protocol `first`, and returns all that the routes of the pass say."""
    message = {"id": "m", "role": "user", "content": text, "parts": [{"type": "text", "text": text}]}
    body = {"threadId": "t", "runId": "r", "messages": [message]}
    headers = {"authorization": f"Bearer {ticket.token}"}
    with httpx.Client(base_url=f"{ticket.url}/chat", headers=headers, timeout=None) as http:
        responses = [http.post(path, json=body) for path in (first, "ai-sdk", "ag-ui")]
        responses += [http.get(path) for path in ("ai-sdk/t/stream", "messages", "messages?format=ag-ui")]
    return "".join(response.raise_for_status().text for response in responses)


def test_no_route_has_an_address_or_a_summary():
    agents, middleware = import_module("langchain.agents"), import_module("langchain.agents.middleware")
    openai, worker = import_module("langchain_openai"), crane.Worker()

    @worker.workflow(thread={"key": "${input.chat}"}, quiet=["hidden_answer"])
    def desk(chat: str, text: str) -> Any:
        model = openai.ChatOpenAI(model="m", base_url=crane.model_url("openai"), api_key="none")
        guards = [
            middleware.SummarizationMiddleware(
                model, trigger=("messages", 2), keep=("messages", 1), summary_prompt="Summarize {messages}"
            ),
            middleware.PIIMiddleware("email", strategy="block" if text == "block" else "redact", apply_to_output=True),
        ]
        messages = [("user", "Hi"), ("assistant", "Hello"), ("user", text)]
        said = agents.create_agent(model, middleware=guards).invoke({"messages": messages})["messages"][-1].content
        return {"said": said} if text == "object" else said

    def check() -> None:
        for text, status in ENDS.items():
            for first in ("ai-sdk", "ag-ui"):
                seen = read(desk.chat_pass_sync(input={"chat": text + first}), text, first)
                assert "HIDDEN" not in seen
                assert f'"status":"{status}"' in seen
                assert ("Write to [REDACTED_EMAIL]" in seen) == (text == "redact")

    with kit.Model(answer) as provider, crane.testing.server(worker, config=provider.config()) as node:
        check()
        for text in ENDS:
            control = read(desk.chat_pass_sync(input={"chat": f"{text}ai-sdk"}, unstreamed=True), text)
            assert set(re.findall(r"HIDDEN-(\w+)", control)) == {"address", "summary"}

        node.kill()
        settings = node.directory / "crane.toml"
        settings.write_text(f'store.retention_age = "1s"\n{settings.read_text()}')
        node.start()
        kit.eventually(lambda: httpx.get(f"{node.url}/api/v1/runs", timeout=None).json() == [])
        check()
