"""The requests of each wire, with files and settings, are valid by the types of the provider's official SDK."""

import base64
import json
from collections.abc import Iterator
from typing import Any

import pytest

import crane
from wires.official import faults
from wires.provider import provider

Bodies = dict[str, list[dict[str, Any]]]
WIRES = ["openai", "openai-responses", "anthropic", "gemini"]
BODIES = {
    "openai": "{ top_p = 0.9, parallel_tool_calls = false }",
    "openai-responses": '{ top_p = 0.9, reasoning = { summary = "auto" } }',
    "anthropic": '{ service_tier = "auto", stop_sequences = ["END"] }',
    "gemini": '{ safetySettings = [{ category = "HARM_CATEGORY_HARASSMENT", threshold = "OFF" }] }',
}
PNG, PDF, PHOTO = b"\x89PNG\r\n\x1a\n a scan", b"%PDF-1.7 an invoice", b"\x89PNG\r\n\x1a\n from a tool"


def encoded(content: bytes) -> str:
    return base64.b64encode(content).decode()


def plan(model: str, files: list[Any]) -> dict[str, Any]:
    """Returns an agent whose tool shows an image, and a question at each level of reasoning."""
    linked = {"type": "image_url", "image_url": {"url": "https://example.com/logo.png"}}
    asked = {"model": model, "messages": [{"role": "user", "content": ["Compare.", linked]}], "files": files}
    image = {"type": "image", "mimeType": "image/png", "data": encoded(PHOTO)}
    photo = {"steps": [{"id": "show", "tool": "echo", "input": image}]}
    levels = ["off", "low", "medium", "high"]
    steps = [
        {"id": "agent", "tool": "agent", "input": {**asked, "instructions": "Be brief.", "tools": [{"plan": "photo"}]}},
        *({"id": f"at_{at}", "tool": "llm", "input": {**asked, "temperature": 0.2, "reasoning": at}} for at in levels),
    ]
    return {"plans": {"photo": photo}, "steps": steps}


@pytest.fixture(scope="module")
def sent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bodies]:
    bodies: Bodies = {}
    with provider() as fake:
        config = "".join(
            f'[models.{wire}]\nwire = "{wire}"\nurl = "{fake.url}/v1"\nmodel = "m"\nbody = {BODIES[wire]}\n'
            for wire in WIRES
        )
        with crane.testing.server(config=config) as node, node.client() as client:
            files: list[Any] = [f"data:image/png;base64,{encoded(PNG)}", f"data:text/csv;base64,{encoded(b'a,b')}"]
            files.append(client.upload(PDF, name="invoice.pdf").to_json())
            for wire in WIRES:
                run = client.wait(client.submit(plan(wire, files)))
                assert run.status == "completed", run.error
                bodies[wire] = [request.json for request in fake.requests]
                fake.requests.clear()
    yield bodies


@pytest.mark.parametrize("wire", WIRES)
def test_sends_files_and_settings_in_types_of_official_sdk(sent: Bodies, wire: str):
    assert len(sent[wire]) == 6
    for body in sent[wire]:
        # Anthropic's SDK has dropped the field, which its older models still take.
        is_dropped = wire == "anthropic" and "temperature" in body
        assert faults(wire, body) == (["temperature"] if is_dropped else [])
        assert all(json.dumps(body).count(encoded(content)) == 1 for content in (PNG, PDF))
    assert sum(encoded(PHOTO) in json.dumps(body) for body in sent[wire]) == 1
    assert len({json.dumps(body) for body in sent[wire]}) == 6


@pytest.mark.parametrize(
    ("wire", "right", "wrong", "member"),
    [
        ("openai", '"file_data"', '"data"', "messages"),
        ("openai", '"reasoning_effort": "none"', '"reasoning_effort": "off"', "reasoning_effort"),
        ("openai-responses", '"input_image"', '"image"', "input"),
        ("openai-responses", '"effort": "none"', '"effort": 0', "reasoning"),
        ("anthropic", '"media_type": "image/png"', '"media_type": "image/tiff"', "messages"),
        ("anthropic", '"budget_tokens"', '"budget"', "thinking"),
        ("gemini", '"inlineData"', '"inline"', "contents"),
        ("gemini", '"thinkingBudget"', '"budget"', "generationConfig"),
    ],
)
def test_check_finds_wrong_part_or_setting(sent: Bodies, wire: str, right: str, wrong: str, member: str):
    # The requests arrive in any order, and one with a temperature may have that as a further fault.
    texts = [text for text in map(json.dumps, sent[wire]) if right in text]
    text = min(texts, key=lambda text: '"temperature"' in text)
    assert faults(wire, json.loads(text.replace(right, wrong))) == [member]
