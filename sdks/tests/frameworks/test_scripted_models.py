"""The providers' own clients and the frameworks read what `server.model` of either SDK writes."""

import json
import math
import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import anthropic
import kit
import openai
import pytest
from google import genai
from pydantic import BaseModel
from pydantic_ai import Agent, NativeOutput
from pydantic_ai.models.anthropic import AnthropicModel
from pydantic_ai.models.openai import OpenAIChatModel, OpenAIResponsesModel
from pydantic_ai.providers.anthropic import AnthropicProvider
from pydantic_ai.providers.openai import OpenAIProvider

import crane
from crane.testing import ModelRequest, ProviderError, ToolCall
from frameworks.workers import APPS, environment
from harness import IS_FULL, SDKS

pytestmark = pytest.mark.filterwarnings("ignore::UserWarning:google.genai")

KEY = "crane-adds-the-key"
KIND, PROMPT = "Be kind.", "Find them."
ORDER: Any = {"type": "object", "properties": {"order": {"type": "string"}}, "required": ["order"]}
programs: list[Callable[[], Any]] = []


class Triage(BaseModel):
    team: str


@crane.step
def find(order: str) -> str:
    """Finds an order."""
    return f"found {order}"


def answer(request: ModelRequest) -> object:
    """Calls a tool twice, and then tells how it has read the request. apps/scripted_kit.mjs has its twin."""
    if request.model == "down":
        return ProviderError(529, "down for repairs")
    if request.prompt == "Sort it.":
        return Triage(team="billing")
    if request.messages[-1].role == "user":
        return ["Let me see.", ToolCall("find", order="A"), ToolCall("find", order="B")]
    said = [[one.role, one.text, [[call.name, call.arguments] for call in one.calls]] for one in request.messages]
    return json.dumps([request.model, request.instructions, request.tools, said], indent=1)


def check_conversation(text: str, results: tuple[object, object] = ("found A", "found B")) -> None:
    model, instructions, tools, (first, second, *rest) = json.loads(text)
    assert (model, instructions, tools, first) == ("any-model", KIND, ["find"], ["user", PROMPT, []])
    assert second == ["assistant", "Let me see.", [["find", {"order": "A"}], ["find", {"order": "B"}]]]
    found = [(role, json.loads(said) if said.startswith("{") else said) for role, said, _ in rest]
    assert found == [("tool", result) for result in results]


class Desk:
    """Runs programs on the node of one SDK's kit."""

    def __init__(self, language: str, real: kit.Model, folder: Path, stack: ExitStack) -> None:
        crane.instrument()
        self._real, self._is_own = real, language == "python"
        worker = crane.Worker() if self._is_own else crane.Worker(server=self._start_node(folder, stack))

        @worker.workflow(budget={"usd": 1})
        def blocking(number: int) -> Any:
            return programs[number]()

        @worker.workflow(budget={"usd": 1})
        async def awaiting(number: int) -> Any:
            return await programs[number]()

        self._flows = blocking, awaiting
        if self._is_own:
            stack.enter_context(crane.testing.server(worker, replay=IS_FULL)).model(answer)

    def run(self, program: Callable[[], Any], is_async: bool = False) -> Any:
        programs.append(program)
        return self._flows[is_async].run(len(programs) - 1)

    def url(self, wire: Any) -> str:
        """A kit leads only the workers of its own process away from the address of any provider."""
        if not self._is_own:
            return crane.model_url(wire)
        return self._real.url + ("/gateway/v1" if wire == "openai" else "/gateway")

    def openai(self) -> openai.OpenAI:
        return openai.OpenAI(base_url=self.url("openai"), api_key=KEY, max_retries=0)

    def anthropic(self) -> anthropic.Anthropic:
        return anthropic.Anthropic(base_url=self.url("anthropic"), api_key=KEY, max_retries=0)

    def google(self) -> genai.Client:
        return genai.Client(api_key=KEY, http_options={"base_url": self.url("gemini")})

    def _start_node(self, folder: Path, stack: ExitStack) -> str:
        command = ["node", installed("scripted_kit.mjs", folder)]
        pipes: Any = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        node: Any = stack.enter_context(subprocess.Popen(command, env=environment(folder), text=True, **pipes))
        return node.stdout.readline().strip()


def installed(app: str, folder: Path) -> str:
    (folder / "node_modules").symlink_to(os.environ["SDK_NODE_MODULES"])
    return shutil.copy(APPS / app, str(folder))


@pytest.fixture(scope="module")
def real() -> Iterator[kit.Model]:
    """Stands for the provider that the developer pays."""
    with kit.Model(lambda _: "paid for") as provider:
        yield provider
    assert provider.requests == []


@pytest.fixture(scope="module", params=["python_kit", "typescript_kit"])
def desk(request: pytest.FixtureRequest, real: kit.Model, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Desk]:
    with ExitStack() as stack:
        yield Desk(request.param.removesuffix("_kit"), real, tmp_path_factory.mktemp("kit"), stack)


def chat(desk: Desk, is_stream: bool, model: str = "any-model") -> str:
    client = desk.openai()
    messages: Any = [{"role": "system", "content": KIND}, {"role": "user", "content": PROMPT}]
    options: Any = {"model": model, "messages": messages}
    options["tools"] = [{"type": "function", "function": {"name": "find", "parameters": ORDER}}]
    while True:
        if is_stream:
            with client.chat.completions.stream(**options) as stream:
                message: Any = stream.get_final_completion().choices[0].message
        else:
            message = client.chat.completions.create(**options).choices[0].message
        if not message.tool_calls:
            return message.content
        messages.append(message.model_dump(include={"role", "content", "tool_calls"}))
        for call in message.tool_calls:
            result = find(**json.loads(call.function.arguments))
            messages.append({"role": "tool", "tool_call_id": call.id, "content": result})


def responses(desk: Desk, is_stream: bool, model: str = "any-model") -> str:
    client = desk.openai()
    items: Any = [{"role": "user", "content": PROMPT}]
    options: Any = {"model": model, "instructions": KIND, "input": items}
    options["tools"] = [{"type": "function", "name": "find", "parameters": ORDER}]
    while True:
        if is_stream:
            with client.responses.stream(**options) as stream:
                response: Any = stream.get_final_response()
        else:
            response = client.responses.create(**options)
            # The client itself does not validate what it reads.
            openai.types.responses.Response.model_validate(response.to_dict())
        if not (calls := [item for item in response.output if item.type == "function_call"]):
            return response.output_text
        items += response.output
        for call in calls:
            result = find(**json.loads(call.arguments))
            items.append({"type": "function_call_output", "call_id": call.call_id, "output": result})


def messages(desk: Desk, is_stream: bool, model: str = "any-model") -> str:
    client = desk.anthropic()
    history: Any = [{"role": "user", "content": PROMPT}]
    options: Any = {"model": model, "system": KIND, "messages": history, "max_tokens": 500}
    options["tools"] = [{"name": "find", "input_schema": ORDER}]
    while True:
        if is_stream:
            with client.messages.stream(**options) as stream:
                message: Any = stream.get_final_message()
        else:
            message = client.messages.create(**options)
        if message.stop_reason != "tool_use":
            return message.content[0].text
        calls = [block for block in message.content if block.type == "tool_use"]
        results = [{"type": "tool_result", "tool_use_id": call.id, "content": find(**call.input)} for call in calls]
        history += [{"role": "assistant", "content": message.content}, {"role": "user", "content": results}]


def generate_content(desk: Desk, is_stream: bool, model: str = "any-model") -> str:
    client = desk.google()
    contents: Any = [{"role": "user", "parts": [{"text": PROMPT}]}]
    tools = [{"function_declarations": [{"name": "find", "parameters_json_schema": ORDER}]}]
    options: Any = {"model": model, "contents": contents, "config": {"system_instruction": KIND, "tools": tools}}
    while True:
        models = client.models
        chunks: Any = models.generate_content_stream(**options) if is_stream else [models.generate_content(**options)]
        parts = [part for chunk in chunks for part in chunk.candidates[0].content.parts]
        text = "".join(part.text or "" for part in parts)
        if not (calls := [part for part in parts if part.function_call]):
            return text
        found = [{"name": "find", "response": {"result": find(**part.function_call.args)}} for part in calls]
        contents.append({"role": "model", "parts": [{"text": text}, *calls]})
        contents.append({"role": "user", "parts": [{"function_response": one} for one in found]})


def interactions(desk: Desk, is_stream: bool, model: str = "any-model") -> str:
    client = desk.google()
    history: Any = [{"type": "user_input", "content": [{"type": "text", "text": PROMPT}]}]
    options: Any = {"model": model, "system_instruction": KIND, "input": history, "stream": is_stream}
    options["tools"] = [{"type": "function", "name": "find", "parameters": ORDER}]
    while True:
        created: Any = client.interactions.create(**options)
        steps = streamed_steps(created) if is_stream else [step.model_dump() for step in created.steps]
        if not (calls := [step for step in steps if step["type"] == "function_call"]):
            return steps[0]["content"][0]["text"]
        history += steps
        history += [
            {"type": "function_result", "call_id": one["id"], "result": find(**one["arguments"])} for one in calls
        ]


def streamed_steps(events: Any) -> list[Any]:
    steps: list[Any] = []
    for event in events:
        if event.event_type == "step.start":
            steps.append(event.step.model_dump())
        elif event.event_type == "step.delta" and event.delta.type == "text":
            before = "".join(part["text"] for part in steps[event.index]["content"])
            steps[event.index]["content"] = [{"type": "text", "text": before + event.delta.text}]
        elif event.event_type == "step.delta":
            steps[event.index]["arguments"] = json.loads(event.delta.arguments)
    return steps


LOOPS = [chat, responses, messages, generate_content, interactions]


@pytest.mark.parametrize("is_stream", [False, True])
@pytest.mark.parametrize("loop", LOOPS)
def test_official_client_calls_two_tools_and_gets_a_text(desk: Desk, loop: Any, is_stream: bool):
    results = [{"result": text} if loop is generate_content else text for text in ("found A", "found B")]
    check_conversation(desk.run(lambda: loop(desk, is_stream)), (results[0], results[1]))


@pytest.mark.filterwarnings("ignore::crane.ReplayWarning")
@pytest.mark.short_with(loop=[messages])
@pytest.mark.parametrize("loop", LOOPS)
def test_official_client_raises_its_own_error(desk: Desk, loop: Any):
    with pytest.raises(Exception, match=r"529.*down for repairs") as raised:
        desk.run(lambda: loop(desk, False, "down"))
    assert type(raised.value).__module__.partition(".")[0] in ("openai", "anthropic", "google")


@pytest.mark.long
def test_requests_for_no_answer_are_served_aside(desk: Desk):
    def program() -> list[Any]:
        client, google, options = desk.openai(), desk.google(), dict[str, Any](model="down", input="12345678")
        vectors = client.embeddings.create(model="down", input=["a", "b", "a"], dimensions=8).data
        asked: Any = [{"role": "user", "content": "12345678"}]
        return [
            [one.embedding for one in vectors],
            [item.type for item in client.responses.compact(**options).output],
            client.responses.input_tokens.count(**options).input_tokens,
            desk.anthropic().messages.count_tokens(model="down", messages=asked).input_tokens,
            google.models.count_tokens(model="down", contents="12345678").total_tokens,
        ]

    (first, second, third), compacted, *counts = desk.run(program)
    assert first == third != second and len(first) == 8 and math.hypot(*first) == pytest.approx(1)
    assert (compacted, counts) == (["message", "compaction"], [2, 2, 2])


@pytest.mark.short_with(wire=[OpenAIResponsesModel], desk=["python_kit"])
@pytest.mark.parametrize("wire", [OpenAIChatModel, OpenAIResponsesModel, AnthropicModel])
def test_pydantic_ai_gets_tools_streams_and_structured_output(desk: Desk, wire: Any):
    async def program() -> list[Any]:
        name, provider = ("anthropic", AnthropicProvider) if wire is AnthropicModel else ("openai", OpenAIProvider)
        model = wire("any-model", provider=provider(base_url=desk.url(name), api_key=KEY))
        agent = Agent(model, instructions=KIND, tools=[find])

        async def ignore(_: object, events: Any) -> None:
            async for _event in events:
                pass

        said = [(await agent.run(PROMPT, event_stream_handler=handler)).output for handler in (None, ignore)]
        outputs: list[Any] = [Triage] if wire is AnthropicModel else [Triage, NativeOutput(Triage)]
        return [*said, {(await agent.run("Sort it.", output_type=one)).output.team for one in outputs}]

    whole, streamed, teams = desk.run(program, is_async=True)
    check_conversation(whole)
    check_conversation(streamed)
    assert [*teams] == ["billing"]


def test_ai_sdk_gets_tools_streams_errors_and_structured_output(real: kit.Model, tmp_path: Path):
    command = ["node", "--test-reporter=tap", installed("scripted_vercel.mjs", tmp_path), f"{real.url}/v1"]
    ended = subprocess.run(command, env=environment(tmp_path), capture_output=True, text=True)
    assert (ended.returncode, "# pass 7\n" in ended.stdout) == (0, True), ended.stdout + ended.stderr


@pytest.mark.long
def test_example_of_the_manual_passes_without_a_key(real: kit.Model, tmp_path: Path):
    example = SDKS.parent / "examples/frameworks/test_openai_agents.py"
    command = [sys.executable, "-m", "pytest", "-q", "-Werror::crane.ReplayWarning", "-pno:cacheprovider", example]
    variables = environment(tmp_path) | {"OPENAI_BASE_URL": f"{real.url}/v1", "PYTHONDONTWRITEBYTECODE": "1"}
    del variables["OPENAI_AGENTS_DISABLE_TRACING"]
    ended = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)
    assert "1 passed" in ended.stdout, ended.stdout + ended.stderr
