"""The recipes for clouds in docs/models.md, as they are written there, against a fake provider and fake commands."""

import os
import re
import time
from pathlib import Path

import pytest

import crane
from wires.provider import provider

PAGE = Path(__file__).parents[3] / "docs/models.md"
VERTEX = "/v1/projects/my-project/locations/global/publishers/google/models/gemini-3.8-flash"
VARIABLES = ["AZURE_OPENAI_API_KEY", "ANTHROPIC_FOUNDRY_API_KEY", "AWS_BEARER_TOKEN_BEDROCK"]
# The path, the only header with credentials, and the model in the body.
EXPECTED = {
    "azure": ("/openai/v1/responses", {"api-key": "key-of-AZURE_OPENAI_API_KEY"}, "my-deployment"),
    "entra": ("/openai/v1/responses", {"authorization": "Bearer token-of-az-1"}, "my-deployment"),
    "foundry": ("/anthropic/v1/messages", {"x-api-key": "key-of-ANTHROPIC_FOUNDRY_API_KEY"}, "my-deployment"),
    "bedrock": (
        "/openai/v1/chat/completions",
        {"authorization": "Bearer key-of-AWS_BEARER_TOKEN_BEDROCK"},
        "openai.gpt-oss-120b-1:0",
    ),
    "claude": (
        "/anthropic/v1/messages",
        {"authorization": "Bearer key-of-AWS_BEARER_TOKEN_BEDROCK"},
        "anthropic.claude-haiku-5-5",
    ),
    "vertex": (f"{VERTEX}:streamGenerateContent?alt=sse", {"authorization": "Bearer token-of-gcloud-1"}, None),
}


@pytest.fixture(autouse=True)
def accounts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Sets the keys, and installs commands that print a new token each time, also to their standard error."""
    for name in ("az", "gcloud"):
        script = f'#!/bin/sh\necho >>"$0.runs"\necho "token-of-{name}-$(grep -c "" "$0.runs")" | tee /dev/stderr\n'
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")
    for name in VARIABLES:
        monkeypatch.setenv(name, f"key-of-{name}")


def recipes(url: str) -> str:
    section = PAGE.read_text().partition("\n## Azure, Bedrock and Vertex AI\n")[2]
    blocks = "\n".join(re.findall(r"(?s)```toml\n(.*?)```", section))
    config, replaced = re.subn(r'(?m)^url = "https://[^/]+', f'url = "{url}', blocks)
    assert re.findall(r"\[models\.(\w+)\]", config) == list(EXPECTED) and replaced == len(EXPECTED)
    return config


def result(client: crane.sync.Client, tool: str, **input: str) -> str:
    run = client.wait(client.submit([{"id": "a", "tool": tool, "input": input}]))
    assert run.status == "completed", run.error
    return str(run.result)


def test_sends_each_cloud_its_path_and_credentials():
    with provider() as fake, crane.testing.server(config=recipes(fake.url)) as node, node.client() as client:
        for model, expected in [*EXPECTED.items()] * 2:
            answer = result(client, "llm", model=model, prompt="Hello")
            request = fake.requests.pop()
            credentials = {name: value for name, value in request.headers.items() if "key" in name or "auth" in name}
            assert (request.path, credentials, request.json.get("model")) == expected
            assert request.headers.get("x-goog-user-project") == ("my-project" if model == "vertex" else None)
            assert "***" in answer and "-of-" not in answer


def test_refreshes_token_and_keeps_all_its_values_hidden():
    with provider() as fake:
        config = recipes(fake.url).replace('refresh = "2m"', 'refresh = "100ms"') + '[log]\nfilter = "debug"\n'
        config = config.replace("x-goog-user-project", 'x-gateway-key = "is secret://ENTRA", x-goog-user-project')
        with crane.testing.server(config=config) as node, node.client() as client:
            for number in (1, 2):
                time.sleep(0.1)
                assert "token-of" not in result(client, "llm", model="vertex", prompt="Hello")
                headers = fake.requests.pop().headers
                assert headers["authorization"] == f"Bearer token-of-gcloud-{number}"
                assert headers["x-gateway-key"] == f"is token-of-az-{number}"
            assert "token-of" not in (node.directory / "log").read_text()
            echoed = result(client, "echo", text="token-of-gcloud-1 token-of-gcloud-2 token-of-gcloud-3")
            assert "*** *** token-of-gcloud-3" in echoed
