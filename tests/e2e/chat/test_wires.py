"""The text of a model call is the same live and in the record, for each protocol that the model proxy speaks."""

import json
import os
import re
import secrets
from contextlib import ExitStack

import pytest
from kit import Model, Node, Reply, Usage, program
from shop import TENANTS, Shop
from tiers import longer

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
SCHEMA = {"type": "json_schema", "schema": {"type": "object"}}
FORMATS = {
    "completions": [{"response_format": {"type": kind}} for kind in ("text", "json_object", "json_schema")],
    "responses": [{"text": {"format": {"type": "text"}}}, {"text": {"format": SCHEMA}}],
    "messages": [
        {"output_config": {"effort": "low"}},
        {"output_config": {"format": SCHEMA}},
        {"output_format": SCHEMA},
    ],
    "any": [
        {"generationConfig": {"responseMimeType": "text/plain"}},
        {"generationConfig": {"responseMimeType": "application/json"}},
        {"generation_config": {"response_mime_type": "text/x.enum"}},
    ],
}
"""For each route, settings that ask for words, and then those that ask for data."""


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


@pytest.mark.parametrize(("path", "body"), [*REQUESTS[::2], *longer(*REQUESTS[1::2])])
def test_a_page_gets_only_words_that_stream(place, path, body):
    shop, provider = place
    streams = body.get("stream", "stream" in path)
    for number, settings in enumerate(FORMATS[path.partition(":")[0].rpartition("/")[2]]):
        for result in (None, "Done."):
            chat = shop.chat("any_wire")
            request = json.dumps({"url": f"{provider.url}/{path}", "json": body | settings, "result": result})
            for seen in (chat.say(request).text, str(chat.messages())):
                assert ("ANSWER" in seen) == (number == 0 and (streams or not result)), request
            assert "ANSWER" in str(chat.with_pass(unstreamed=True).messages())


@pytest.mark.long
def test_that_holds_for_the_passes_and_turns_of_an_earlier_release(clients):
    older = os.environ["CRANE_168B84C5_BIN"]
    with ExitStack() as stack:
        model = stack.enter_context(Model(lambda _: "ANSWER"))
        node = stack.enter_context(Node(settings=model.config("any") + TENANTS, command=[older]))
        shop = Shop(stack, model, clients, server=node)
        request = json.dumps({"url": f"{model.url}/v1/chat/completions", "json": MESSAGES, "result": "Done."})
        chats = [shop.chat("any_wire"), shop.chat("any_wire", steps=["model"])]
        # The last round shows that an older node reads what a newer one has recorded about the pass.
        for turns, (command, leaks) in enumerate([(older, True), (str(program()), False), (older, True)], 1):
            node.command[0] = command
            node.restart()
            for chat in chats:
                assert ("ANSWER" in chat.say(request).text) == leaks
                assert str(chat.messages()).count("ANSWER") == turns * leaks
