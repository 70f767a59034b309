"""The text of a model call is the same live and in the record, for each protocol that the model proxy speaks."""

import json
import re
import secrets
from contextlib import ExitStack

import pytest
from kit import Model, Reply, Usage
from shop import Shop

PROMPT = "ABOUT<tea>"
MESSAGES = {"model": "any", "max_tokens": 500, "messages": [{"role": "user", "content": PROMPT}]}
CONTENTS = {"contents": [{"role": "user", "parts": [{"text": PROMPT}]}]}
BODIES = {
    "openai/v1/chat/completions": MESSAGES,
    "openai/v1/responses": {"model": "any", "input": PROMPT},
    "anthropic/v1/messages": MESSAGES,
}
REQUESTS = [(path, {**body, "stream": stream}) for path, body in BODIES.items() for stream in (True, False)] + [
    (f"gemini/v1beta/models/any:{route}", CONTENTS) for route in ("streamGenerateContent?alt=sse", "generateContent")
]


@pytest.fixture(scope="module")
def place(model, clients, tmp_path_factory):
    key = tmp_path_factory.mktemp("wires") / "key"
    key.write_text("HIDDEN-key-of-the-provider")
    with ExitStack() as stack:
        provider = stack.enter_context(
            Model(lambda _: Reply(["ANSWER<tea> ", f"wording-{secrets.token_hex(6)}"], usage=Usage(9, 9)))
        )
        config = f'secrets.PROVIDER.file = "{key}"\n'
        for wire, version in (("openai", "v1"), ("anthropic", "v1"), ("gemini", "v1beta")):
            members = f'wire = "{wire}", url = "{provider.url}/{wire}/{version}", key = "secret://PROVIDER"'
            config += f'models.{wire} = {{ {members}, model = "*", price = {{ input = 10, output = 10 }} }}\n'
        yield Shop(stack, model, clients, config=config), provider


@pytest.mark.long
@pytest.mark.parametrize(("path", "body"), REQUESTS)
def test_a_page_gets_the_text_of_any_wire_once(place, path, body):
    shop, provider = place
    request = json.dumps({"url": f"{provider.url}/{path}", "json": body})
    page = shop.chat("any_wire").page("ai7", recipe=False).send(request)
    _, (_, text) = page.settle()
    assert re.fullmatch(r"ANSWER<tea> wording-\w{12}", text)
    assert (page.look()["status"], page.look()["errors"]) == ("completed", [])
