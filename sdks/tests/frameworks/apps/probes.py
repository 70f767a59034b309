"""Small workflows that each try one thing with the official clients."""

import base64
import os
import threading
from collections.abc import Callable
from typing import Any

import anthropic
import httpx
import openai
import shop
from google import genai

import crane

WIRES = ("openai", "anthropic", "gemini")


def asker(wire: str, url: str | None = None) -> Callable[..., str]:
    """Returns a function that asks one question with the wire's own client."""
    if wire == "gemini":
        google = genai.Client(http_options={"base_url": url} if url else None)
        return lambda text, **extra: (
            google.models.generate_content(
                model="policy", contents=text, config={"http_options": {"extra_body": extra}}
            ).text
        )
    client = (openai.OpenAI if wire == "openai" else anthropic.Anthropic)(base_url=url)

    def ask(text: str, **extra: Any) -> str:
        request = {"model": "policy", "max_tokens": 500, "messages": [{"role": "user", "content": text}]}
        if wire == "openai":
            return client.chat.completions.create(**request, extra_body=extra).choices[0].message.content
        return client.messages.create(**request, extra_body=extra).content[-1].text

    return ask


def error_of(request: Callable[[], object]) -> tuple[int, str]:
    """The status and the message, from the places where each client keeps those of its own provider."""
    try:
        return 200, str(request())
    except openai.APIStatusError as error:
        return error.status_code, error.body["message"]
    except anthropic.APIStatusError as error:
        return error.status_code, error.body["error"]["message"]
    except genai.errors.APIError as error:
        return error.code, error.message


def _twice(wire: str) -> Callable[[str], None]:
    def twice(ticket: str) -> None:
        ask = asker(wire, crane.model_url(wire))
        ask(ticket)
        shop.reach(ticket, "refused", error_of(lambda: ask(ticket)))

    return twice


twice_openai, twice_anthropic, twice_gemini = map(_twice, WIRES)


def bad_bodies(ticket: str) -> dict[str, dict[str, tuple[int, str]]]:
    def errors(wire: str) -> dict[str, tuple[int, str]]:
        ask = asker(wire)
        return {
            "malformed": error_of(lambda: ask(ticket, **{"contents" if wire == "gemini" else "messages": 5})),
            "oversized": error_of(lambda: ask(ticket + "x" * (3 << 20))),
            "afterward": error_of(lambda: ask(ticket)),
        }

    return {wire: errors(wire) for wire in WIRES}


def once(ticket: str) -> tuple[int, str]:
    return error_of(lambda: asker("openai")(ticket))


def without_limit(ticket: str) -> str:
    return openai.OpenAI().responses.create(model="policy", input=ticket).output_text


def with_limit(ticket: str) -> str:
    return openai.OpenAI().responses.create(model="policy", input=ticket, max_output_tokens=50).output_text


def web_search(ticket: str) -> str:
    tools: Any = [{"type": "web_search_20260209", "name": "web_search"}]
    messages: Any = [{"role": "user", "content": f"{ticket} ABOUT<teapots>"}]
    return anthropic.Anthropic().messages.create(model="policy", max_tokens=4096, tools=tools, messages=messages).id


def addresses(ticket: str) -> None:
    """Hands the test the addresses of its proxy."""
    shop.reach(ticket, "open", {wire: crane.model_url(wire) for wire in WIRES})


def first_piece(ticket: str) -> str:
    text = ""
    messages = [{"role": "user", "content": ticket}]
    for chunk in openai.OpenAI().chat.completions.create(model="policy", messages=messages, stream=True):
        piece = "".join(choice.delta.content or "" for choice in chunk.choices)
        if piece and not text:
            shop.reach(ticket, "piece", piece)
        text += piece
    return text


def embed_and_count(ticket: str) -> list[int]:
    client = openai.OpenAI()
    shop.reach(ticket, "vector", client.embeddings.create(model="embedder", input=ticket).data[0].embedding)
    messages = [{"role": "user", "content": ticket}]
    google = genai.Client()
    return [
        client.responses.input_tokens.count(model="policy", input=ticket).input_tokens,
        anthropic.Anthropic().messages.count_tokens(model="policy", messages=messages).input_tokens,
        google.models.count_tokens(model="policy", contents=ticket).total_tokens,
    ]


def past_proxy(ticket: str) -> None:
    """Three requests that go directly: to an unknown provider, to another route, and from a thread without context."""
    asker("openai", f"{os.environ['PROVIDER']}/unknown/v1")(ticket)
    error_of(lambda: openai.OpenAI().files.retrieve(ticket))
    thread = threading.Thread(target=asker("openai"), args=[ticket])
    thread.start()
    thread.join()


@crane.step
def read_page(url: str) -> str:
    return "PAGE-TEXT " + base64.b64encode(os.urandom(3750)).decode()


@crane.step
def handbook() -> str:
    return base64.b64encode(os.urandom(6000)).decode()


def hundred_turns(ticket: str) -> int:
    """A prompt of 8 KB whose time changes in each turn. The official client would spend most of the test's time."""
    rules = handbook()
    messages = [{}, {"role": "user", "content": f"{ticket} PAGES<99>"}]
    with httpx.Client(base_url=os.environ["OPENAI_BASE_URL"], timeout=None) as client:
        while True:
            messages[0] = {"role": "system", "content": f"{shop.instructions()} {rules}"}
            response = client.post("/chat/completions", json={"model": "desk", "messages": messages})
            messages.append(message := response.raise_for_status().json()["choices"][0]["message"])
            if "tool_calls" not in message:
                return len(messages)
            (call,) = message["tool_calls"]
            result = read_page(call["function"]["arguments"])
            messages.append({"role": "tool", "tool_call_id": call["id"], "content": result})
