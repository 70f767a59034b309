"""A node charges each number in the usage types of the providers' SDKs, or this file says why it does not."""

import json
import typing
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from anthropic import types as anthropic
from anthropic.types import beta
from google.genai import types as gemini
from kit.wires import Json
from openai import types as openai
from openai.types.responses import ResponseUsage
from openai.types.responses.response import ToolUsage
from pydantic import BaseModel

import crane
from frameworks.lab import Lab
from frameworks.provider import KEY, Provider
from frameworks.test_proxy import Client

PRICES = {"input": 1, "cached": 10, "cache_write": 100, "output": 1000}
PART = "is a part of another count, and has no price of its own"
REQUESTS = "counts requests, for which Crane has no price"


@dataclass
class Wire:
    """The usage of one wire. `charged` has a value for each field that counts, `left_out` a reason for the others."""

    route: str
    types: dict[str, list[type[BaseModel]]]
    charged: Json
    left_out: dict[str, str]
    usage: dict[str, int]
    written: int = 0


def iteration(kind: str, input: int, output: int, written: int = 0, read: int = 0) -> Json:
    cache = {"cache_creation_input_tokens": written, "cache_read_input_tokens": read}
    return {"type": kind, "model": "other", "input_tokens": input, "output_tokens": output, **cache}


WIRES = {
    "openai": Wire(
        "/chat/completions",
        {"usage": [openai.CompletionUsage, openai.create_embedding_response.Usage]},
        {
            "usage": {
                "prompt_tokens": 1000,
                "prompt_tokens_details": {"cached_tokens": 200, "cache_write_tokens": 30},
                "completion_tokens": 50,
                "completion_tokens_details": {"reasoning_tokens": 7},
                "total_tokens": 1050,
            }
        },
        {
            **{f"usage.prompt_tokens_details.{kind}_tokens": PART for kind in ("audio", "image", "text")},
            **{
                f"usage.completion_tokens_details.{kind}_tokens": PART
                for kind in ("audio", "text", "accepted_prediction", "rejected_prediction")
            },
        },
        {"input": 1000, "cached": 200, "output": 50, "reasoning": 7},
        written=30,
    ),
    "openai-responses": Wire(
        "/responses",
        {"usage": [ResponseUsage], "tool_usage": [ToolUsage]},
        {
            "usage": {
                "input_tokens": 1000,
                "input_tokens_details": {"cached_tokens": 200, "cache_write_tokens": 30},
                "output_tokens": 50,
                "output_tokens_details": {"reasoning_tokens": 7},
                "total_tokens": 1050,
            },
            "tool_usage": {
                "image_gen": {"input_tokens": 60, "cached_tokens": 4, "output_tokens": 4000, "total_tokens": 4060}
            },
        },
        {
            **{
                f"usage.input_tokens_details.cache_write_tokens_details.ttl_{ttl}_tokens": PART
                for ttl in ("12h", "30m")
            },
            **{
                f"tool_usage.image_gen.{details}{kind}_tokens": PART
                for details in ("input_tokens_details.", "output_tokens_details.", "cached_tokens_details.cached_")
                for kind in ("image", "text")
            },
            "tool_usage.web_search.num_requests": REQUESTS,
        },
        {"input": 1060, "cached": 204, "output": 4050, "reasoning": 7},
        written=30,
    ),
    "anthropic": Wire(
        "/v1/messages",
        {"usage": [anthropic.Usage, anthropic.MessageDeltaUsage, beta.BetaUsage, beta.BetaMessageDeltaUsage]},
        {
            "usage": {
                "input_tokens": 23_000,
                "cache_creation_input_tokens": 30,
                "cache_read_input_tokens": 200,
                "output_tokens": 1000,
                "output_tokens_details": {"thinking_tokens": 7},
                "iterations": [
                    iteration("compaction", 180_000, 3500, written=5, read=40),
                    iteration("message", 3000, 100, written=30),
                    iteration("advisor_message", 600, 80),
                    iteration("fallback_message", 20_000, 900, read=200),
                ],
            }
        },
        {
            **{
                f"{at}.cache_creation.ephemeral_{ttl}_input_tokens": PART
                for at in ("usage", "usage.iterations")
                for ttl in ("5m", "1h")
            },
            **{f"usage.server_tool_use.web_{kind}_requests": REQUESTS for kind in ("search", "fetch")},
        },
        {"input": 203_875, "cached": 240, "output": 4580, "reasoning": 7},
        written=35,
    ),
    "gemini": Wire(
        "/v1beta/models/policy:generateContent",
        {"usageMetadata": [gemini.GenerateContentResponseUsageMetadata]},
        {
            "usageMetadata": {
                "promptTokenCount": 27,
                "cachedContentTokenCount": 20,
                "toolUsePromptTokenCount": 10_309,
                "candidatesTokenCount": 45,
                "thoughtsTokenCount": 31,
                "totalTokenCount": 10_412,
            }
        },
        {
            f"usageMetadata.{kind}TokensDetails.tokenCount": PART
            for kind in ("cache", "candidates", "prompt", "toolUsePrompt")
        },
        {"input": 10_336, "cached": 20, "output": 76, "reasoning": 31},
    ),
}


def numbers_of_type(kind: Any, path: str) -> Iterator[str]:
    """The paths of all numbers in a type, by their names on the wire."""
    if kind in (int, float):
        yield path
    elif isinstance(kind, type) and issubclass(kind, BaseModel):
        kind.model_rebuild()
        for name, field in kind.model_fields.items():
            yield from numbers_of_type(field.annotation, f"{path}.{field.alias or name}")
    else:
        assert not isinstance(kind, typing.ForwardRef), path
        for inner in typing.get_args(kind):
            yield from numbers_of_type(inner, path)


def numbers_of_value(value: Any, path: str) -> Iterator[str]:
    if isinstance(value, int):
        yield path
    elif isinstance(value, dict):
        for name, member in typing.cast(Json, value).items():
            yield from numbers_of_value(member, f"{path}.{name}")
    elif isinstance(value, list):
        for item in typing.cast(list[Any], value):
            yield from numbers_of_value(item, path)


@pytest.mark.parametrize("name", WIRES)
def test_knows_each_number_in_types_of_official_sdk(name: str):
    wire = WIRES[name]
    official = {path for at, kinds in wire.types.items() for kind in kinds for path in numbers_of_type(kind, at)}
    charged = {path for at, value in wire.charged.items() for path in numbers_of_value(value, at)}
    assert official == charged | wire.left_out.keys()


@pytest.fixture(scope="module")
def node(provider: Provider, tmp_path_factory: pytest.TempPathFactory) -> Iterator[crane.testing.Server]:
    """A node with a price for each kind of token, and on each wire an entry for steps and one for any model."""
    key: Path = tmp_path_factory.mktemp("secrets") / "key"
    key.write_text(KEY)
    config = f'[secrets.PROVIDER]\nfile = "{key}"\n'
    price = ", ".join(f"{kind} = {usd}" for kind, usd in PRICES.items())
    for wire in WIRES:
        url = f"{provider.url}/{wire}/{'v1beta' if wire == 'gemini' else 'v1'}"
        entries = {f"step-{wire}": "own"} | ({} if wire == "openai-responses" else {wire: "*"})
        for entry, model in entries.items():
            config += f'[models.{entry}]\nwire = "{wire}"\nurl = "{url}"\nmodel = "{model}"\n'
            config += f'key = "secret://PROVIDER"\nprice = {{ {price} }}\n'
    with crane.testing.server(config=config) as node:
        yield node


def expect_charged(wire: Wire, run: Json, step: Json) -> None:
    usage = wire.usage
    tokens = {**usage, "input": usage["input"] - usage["cached"] - wire.written, "cache_write": wire.written}
    usd = pytest.approx(sum(tokens[kind] * price for kind, price in PRICES.items()) / 1e6)
    assert (step["usage"], step["cost_usd"]) == (usage, usd)
    assert (run["spent"]["tokens"], run["spent"]["usd"]) == (usage["input"] + usage["output"], usd)


@pytest.mark.parametrize("name", WIRES)
def test_charges_step_what_is_reported(lab: Lab, name: str):
    account = lab.provider.open()
    account.reported = WIRES[name].charged
    step = {"id": "ask", "tool": "llm", "input": {"model": f"step-{name}", "prompt": account.ticket}}
    with lab.site.server.client() as client:
        ended = client.wait(client.submit({"steps": [step]}))
    run = lab.site.api("GET", f"/runs/{ended.run_id}")
    expect_charged(WIRES[name], run, run["execution_log"][0])


@pytest.mark.parametrize("is_streamed", [False, True])
@pytest.mark.parametrize("name", WIRES)
def test_charges_proxied_call_what_is_reported(lab: Lab, name: str, is_streamed: bool):
    client, wire, family = Client(lab), WIRES[name], name.removesuffix("-responses")
    client.account.reported = wire.charged
    body, route = json.loads(client.question(family)), wire.route
    if name == "openai-responses":
        body = {"model": "policy", "input": body["messages"]}
    if name == "gemini" and is_streamed:
        route = route.replace("generateContent", "streamGenerateContent?alt=sse")
    elif is_streamed:
        body["stream"] = True
    assert client.send(family, json.dumps(body).encode(), route)[0] == 200
    client.account.may_continue.set()
    run = client.ticket.end("completed")
    step = next(step for step in run["execution_log"] if step.get("model"))
    expect_charged(wire, run, step)
    assert step["model"] == f"policy via {family}"
    assert step["model"] in [group["key"] for group in lab.site.api("GET", "/stats?by=model")["selection"]["groups"]]
