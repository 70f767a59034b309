"""A node without entries finds a key where the provider's own client finds it."""

import os
from typing import Any

import anthropic
import pytest
from google import genai

import crane
from wires.more_routes import TOKENS, provider

KEY = "a-key-from-the-environment"


@pytest.mark.parametrize(
    ("variable", "header", "value"),
    [("GOOGLE_API_KEY", "x-goog-api-key", KEY), ("ANTHROPIC_AUTH_TOKEN", "authorization", f"Bearer {KEY}")],
)
def test_key_of_a_client_is_found(monkeypatch: pytest.MonkeyPatch, variable: str, header: str, value: str):
    crane.instrument()
    worker = crane.Worker()

    @worker.workflow
    def ask() -> None:
        if variable == "GOOGLE_API_KEY":
            client: Any = genai.Client()
            client.models.generate_content(model="g", contents="Hi.")
        else:
            client = anthropic.Anthropic()
            client.messages.create(model="m", max_tokens=9, messages=[{"role": "user", "content": "Hi."}])

    for name in [name for name in os.environ if name.endswith(("_API_KEY", "_AUTH_TOKEN"))]:
        monkeypatch.delenv(name)
    with provider() as model:
        for name, text in {variable: KEY, "GOOGLE_GEMINI_BASE_URL": model.url, "ANTHROPIC_BASE_URL": model.url}.items():
            monkeypatch.setenv(name, text)
        with crane.testing.server(worker, config="models.from_env = true"):
            (handle := ask.start()).result()
            spent = handle.get().spent
    (request,) = model.requests
    assert spent and spent.tokens == TOKENS
    assert {name: text for name, text in request.headers.items() if KEY in text} == {header: value}
