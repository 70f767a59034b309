"""Where the requests of the providers' own clients go, in workflows that are replayed after each call."""

import asyncio
import gzip
import json
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any

import anthropic
import httpx
import openai
import pytest
from google import genai
from google.oauth2.credentials import Credentials
from kit import Model
from websockets.sync.server import ServerConnection, serve

import crane
from crane._model_proxy import providers
from wires.more_routes import TOKENS, provider

pytestmark = pytest.mark.filterwarnings("ignore::crane.ReplayWarning", "ignore::UserWarning")

VERTEX = "projects/shop/locations/global"
QUESTION: Any = [{"role": "user", "content": "Refund A-17."}]
REFUND = {"type": "function", "name": "refund", "parameters": {"type": "object"}}
ATTRIBUTIONS = {"workspace_id": "anthropic-workspace-id", "user_profile_id": "anthropic-user-profile-id"}
ENTRIES = {
    "gemini": ("gemini", "v1beta", ""),
    "vertex": ("gemini", f"v1/{VERTEX}/publishers/google", ""),
    "openai": ("openai-responses", "v1", ""),
    "claude": ("anthropic", "v1", ""),
    "mantle": ("anthropic", "anthropic/v1", f", forward_headers = {json.dumps([*ATTRIBUTIONS.values()])}"),
}

refunds: list[str] = []


@crane.step(idempotent=False)
def refund(order: str, cents: int) -> str:
    refunds.append(order)
    return f"refunded {cents} cents"


@crane.step
def publish(text: object) -> object:
    return text


@dataclass
class Outcome:
    result: Any
    tokens: int
    warnings: dict[str, str]
    paths: list[str]


@dataclass
class Lab:
    """Runs any function in a workflow."""

    model: Model
    sockets: str
    """The URL of a provider that takes WebSockets."""
    worker: crane.Worker = field(default_factory=crane.Worker)

    def __post_init__(self) -> None:
        self.url = self.model.url
        self._function: Callable[[], object] = str

        @self.worker.workflow
        def flow() -> object:
            return publish(self._function())

        self._flow = flow

    def run(self, function: Callable[[], object], tokens: int = 200_000) -> Outcome:
        self._function = function
        self.model.requests.clear()
        refunds.clear()
        handle = self._flow.options(budget={"tokens": tokens}).start()
        try:
            result = handle.result(timeout=100)
        except crane.CallFailed as error:
            result = error
        run = handle.get()
        warnings = {str(one.kind): one.message for one in run.warnings or ()}
        paths = [request.path for request in self.model.requests]
        return Outcome(result, (run.spent and run.spent.tokens) or 0, warnings, paths)

    def gemini(self) -> Any:
        return genai.Client(api_key="own", http_options={"base_url": self.url})

    def vertex(self, **options: Any) -> Any:
        credentials: Any = Credentials("own")
        place: Any = {"project": "shop", "location": "global", "http_options": {"base_url": self.url, **options}}
        return genai.Client(vertexai=True, credentials=credentials, **place)


def complete_responses(connection: ServerConnection) -> None:
    for _ in connection:
        connection.send(json.dumps({"type": "response.completed", "response": {"id": "over a WebSocket"}}))


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    crane.instrument()
    with provider() as model, serve(complete_responses, "127.0.0.1", 0) as sockets:
        threading.Thread(target=sockets.serve_forever, daemon=True).start()
        lab = Lab(model, f"http://127.0.0.1:{sockets.socket.getsockname()[1]}/v1")
        config = f'models.sockets = {{ wire = "openai", url = "{lab.sockets}", model = "live" }}\n'
        for name, (wire, path, more) in ENTRIES.items():
            config += f'models.{name} = {{ wire = "{wire}", url = "{lab.url}/{path}", model = "*"{more} }}\n'
        with crane.testing.server(lab.worker, config=config, replay=True):
            yield lab


def interact(client: Any, stream: bool, **request: Any) -> tuple[str, list[dict[str, Any]]]:
    """Returns the id of an interaction and its steps."""
    answer = client.interactions.create(model="g", tools=[REFUND], stream=stream, **request)
    if not stream:
        return answer.id, [step.model_dump(exclude_none=True) for step in answer.steps]
    events = [event.model_dump(exclude_none=True) for event in answer]
    step, deltas = events[1]["step"], [event["delta"] for event in events if "delta" in event]
    if step["type"] == "function_call":
        step["arguments"] = json.loads("".join(delta["arguments"] for delta in deltas))
    else:
        step["content"] = [{"type": "text", "text": "".join(delta["text"] for delta in deltas)}]
    return events[-1]["interaction"]["id"], [step]


@pytest.mark.parametrize(("stream", "is_stored"), [(False, True), (True, True), (True, False)])
def test_agent_on_interactions_pays_once_for_each_answer(lab: Lab, stream: bool, is_stored: bool):
    def agent() -> str:
        history: list[Any] = [{"type": "user_input", "content": [{"type": "text", "text": "Refund A-17."}]}]
        id, (call,) = interact(client, stream, input=history)
        result = {"type": "function_result", "call_id": call["id"], "result": refund(**call["arguments"])}
        more = {"previous_interaction_id": id, "input": [result]} if is_stored else {"input": [*history, call, result]}
        return interact(client, stream, **more)[1][0]["content"][0]["text"]

    client = lab.gemini()
    seen = lab.run(agent)
    assert (seen.paths, seen.tokens, seen.warnings) == (["/v1/interactions"] * 2, 2 * TOKENS, {})
    assert seen.result.startswith("Done") and refunds == ["A-17"]
    for request in lab.model.requests:
        assert request.json["generation_config"] == {"max_output_tokens": 8192}
        assert "x-goog-api-key" not in request.headers


def test_async_client_of_interactions_is_recorded(lab: Lab):
    async def ask() -> str:
        client = lab.gemini()
        return (await client.aio.interactions.create(model="g", input="Hi.")).output_text

    seen = lab.run(lambda: asyncio.run(ask()))
    assert (seen.paths, seen.tokens, seen.warnings) == (["/v1/interactions"], TOKENS, {})


def test_budget_stops_interaction_and_compaction(lab: Lab):
    gemini, gpt = lab.gemini(), openai.OpenAI(base_url=f"{lab.url}/v1", api_key="own")
    interaction = lab.run(lambda: gemini.interactions.create(model="g", input="Hi.").id, tokens=5)
    # No limit can shorten a compaction.
    compaction = lab.run(lambda: gpt.responses.compact(model="m", input=QUESTION).id, tokens=5000)
    for seen in (interaction, compaction):
        assert not seen.paths and "budget" in str(seen.result)


@pytest.mark.parametrize("asked", [{"agent": "research"}, {"model": "g", "background": True}])
def test_interaction_that_cannot_be_counted_is_left_to_a_step(lab: Lab, asked: dict[str, Any]):
    client = lab.gemini()

    def begin() -> str:
        return client.interactions.create(input="Hi.", **asked).status

    seen = lab.run(begin)
    assert seen.result == "completed" and "step" in seen.warnings.pop("unrecorded_io") and not seen.warnings
    seen = lab.run(crane.step(begin))
    assert (seen.result, len(seen.paths), seen.warnings) == ("completed", 1, {})


def test_compaction_is_paid_once_and_so_is_what_builds_on_it(lab: Lab):
    client = openai.OpenAI(base_url=f"{lab.url}/v1", api_key="own")

    def continued() -> str:
        shorter: Any = [item.to_dict() for item in client.responses.compact(model="m", input=QUESTION).output]
        return client.responses.create(model="m", input=[*shorter, *QUESTION]).output_text

    seen = lab.run(continued)
    assert (seen.paths, seen.tokens, seen.warnings) == (["/v1/responses/compact", "/v1/responses"], 2 * TOKENS, {})


def test_compressed_request_passes_with_a_warning(lab: Lab):
    body = gzip.compress(json.dumps({"model": "m", "input": "Hi."}).encode())
    url, headers = f"{lab.url}/v1/responses", {"Content-Encoding": "gzip"}
    seen = lab.run(crane.step(name="send")(lambda: httpx.post(url, content=body, headers=headers).status_code))
    assert (seen.result, seen.paths) == (200, ["/v1/responses"]) and "/v1/responses" in seen.warnings[
        "unrecorded_tools"
    ]


def test_node_without_a_route_lets_its_requests_pass(lab: Lab, monkeypatch: pytest.MonkeyPatch):
    async def as_older_node(*arguments: Any) -> list[providers.Provider]:
        return [{**one, "accepts": []} for one in await listed(*arguments)]

    listed, client = providers.listed, lab.gemini()
    monkeypatch.setattr(providers, "listed", as_older_node)
    seen = lab.run(lambda: client.interactions.create(model="g", input="Hi.").status)
    assert (seen.result, seen.tokens) == ("completed", 0) and "upgrade the node" in seen.warnings["unrecorded_io"]
    assert lab.model.requests[0].headers["x-goog-api-key"] == "own"


@pytest.mark.parametrize("version", ["v1", "v1beta1"])
def test_vertex_finds_its_entry_under_either_version(lab: Lab, version: str):
    client = lab.vertex(api_version=version)

    def ask() -> list[str]:
        first = client.models.generate_content(model="g", contents="Hi.").text
        return [first, client.interactions.create(model="g", input="Hi.").output_text]

    seen = lab.run(ask)
    paths = [f"/{version}/{VERTEX}/{tail}" for tail in ("publishers/google/models/g:generateContent", "interactions")]
    assert (seen.paths, seen.tokens, seen.warnings) == (paths, 2 * TOKENS, {})


@pytest.mark.parametrize(("argument", "header"), ATTRIBUTIONS.items())
def test_attribution_reaches_anthropic_or_gives_a_warning(lab: Lab, argument: str, header: str):
    def ask(client: Any) -> Outcome:
        return lab.run(
            lambda: client.messages.create(model="m", max_tokens=9, messages=QUESTION, **{argument: "eu-7"}).id
        )

    seen = ask(anthropic.Anthropic(base_url=lab.url, api_key="own"))
    assert header in seen.warnings["dropped_header"] and header not in lab.model.requests[0].headers
    seen = ask(anthropic.Anthropic(base_url=f"{lab.url}/anthropic", api_key="own"))
    assert not seen.warnings and lab.model.requests[0].headers[header] == "eu-7"


@pytest.mark.parametrize("header", ["X-Vertex-AI-LLM-Request-Type", "X-Vertex-AI-LLM-Shared-Request-Type"])
def test_capacity_of_vertex_is_not_dropped_silently(lab: Lab, header: str):
    client = lab.vertex(api_version="v1", headers={header: "dedicated"})
    seen = lab.run(lambda: client.models.generate_content(model="g", contents="Hi.").text)
    assert header.lower() in seen.warnings["dropped_header"]


def ask_claude(client: Any) -> Callable[[], str]:
    return lambda: client.messages.create(model="claude", max_tokens=9, messages=QUESTION).stop_reason


@pytest.mark.parametrize("cloud", ["Bedrock", "Vertex"])
def test_advice_for_claude_in_a_cloud_works(lab: Lab, cloud: str, caplog: pytest.LogCaptureFixture):
    if cloud == "Bedrock":
        own = anthropic.AnthropicBedrock(base_url=lab.url, api_key="own", aws_region="us-east-1")
        other = anthropic.AnthropicBedrockMantle(base_url=f"{lab.url}/anthropic", api_key="own", aws_region="us-east-1")
    else:
        own = anthropic.AnthropicVertex(
            base_url=f"{lab.url}/v1", access_token="own", project_id="shop", region="global"
        )
        other = anthropic.Anthropic(base_url=lab.url, api_key="own")
    (message,) = lab.run(ask_claude(own)).warnings.values()
    assert "in a step" in message and "in a step" in caplog.text and "model_url" not in message + caplog.text
    seen = lab.run(crane.step(ask_claude(own), name="ask"))
    assert (len(seen.paths), seen.warnings) == (1, {})
    seen = lab.run(ask_claude(other))
    assert (len(seen.paths), seen.tokens, seen.warnings) == (1, TOKENS, {})


def test_advice_for_a_websocket_works(lab: Lab):
    def ask(base: str = lab.sockets) -> str:
        with openai.OpenAI(base_url=base, api_key="own").responses.connect() as connection:
            connection.send({"type": "response.create", "model": "live", "input": "Hi."})
            return json.loads(connection.recv_bytes())["response"]["id"]

    (message,) = lab.run(ask).warnings.values()
    assert "HTTP transport" in message and "inside one step" in message and "model_url" not in message
    seen = lab.run(crane.step(ask))
    assert (seen.result, seen.warnings) == ("over a WebSocket", {})
