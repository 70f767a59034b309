"""Automatic function calling of google-genai: generateContent, without async unless a function says so."""

from typing import Any

import shop
from google import genai

import crane

client = genai.Client()


def ask_policy(task: str) -> str:
    """Asks about the rules."""
    return client.models.generate_content(model="policy", contents=task).text


def config() -> dict[str, Any]:
    return {"system_instruction": shop.instructions(), "tools": [*shop.TOOLS, ask_policy]}


def desk(ticket: str) -> str:
    return client.chats.create(model="desk", config=config()).send_message(shop.question(ticket)).text


def streamed(ticket: str) -> str:
    chunks = client.chats.create(model="desk", config=config()).send_message_stream(shop.question(ticket))
    return "".join(part.text or "" for chunk in chunks for part in chunk.candidates[0].content.parts)


async def addressed(ticket: str) -> str:
    """With aiohttp installed, the async client does not use httpx, and needs the address."""
    address = {} if shop.settings.get("is_alone") else {"http_options": {"base_url": crane.model_url("gemini")}}
    async with genai.Client(**address).aio as own:
        return (await own.chats.create(model="desk", config=config()).send_message(shop.question(ticket))).text
