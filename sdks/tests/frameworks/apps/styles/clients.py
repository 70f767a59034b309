"""The clients of the providers, without a framework."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor

import openai
import requests
from google import genai
from openai.types.chat import ChatCompletionMessageParam

import crane
from frameworks.apps.styles.desk import get_order, note, publish, question, refund
from frameworks.ways import accounts


async def history(ticket: str) -> str:
    """The type has fields that are `Iterable`, and the history is sent twice."""

    @crane.step(pure=True)
    async def load() -> list[ChatCompletionMessageParam]:
        return [{"role": "user", "content": [{"type": "text", "text": question(ticket)}]}]

    messages = await load()
    async with openai.AsyncOpenAI() as client:
        for _ in range(2):
            answer = await client.chat.completions.create(model="desk", messages=messages)
    return await publish(answer.choices[0].message.content)


async def as_completed(ticket: str) -> str:
    """The first request is answered last, but a replay has all answers at once."""
    account = accounts[ticket]
    account.stop_at = "model, about slow: working"
    async with openai.AsyncOpenAI() as client:

        async def ask(text: str) -> str:
            return (await client.responses.create(model="desk", input=f"{ticket} {text}")).output_text

        notes = []
        for task in asyncio.as_completed([asyncio.create_task(ask(f"ABOUT<{one}>")) for one in ("slow", "fast")]):
            notes.append(await task)
            account.may_continue.set()
        report = await ask(f"ABOUT<all> {notes}")
    await note(f"draft {report}")
    return await publish(report)


def pool(ticket: str) -> list[str]:
    with openai.OpenAI() as client, ThreadPoolExecutor(3) as threads:
        answers = threads.map(lambda one: client.responses.create(model="desk", input=f"{ticket} ABOUT<{one}>"), "abc")
        return [*(answer.output_text for answer in answers), refund("A-17", 4200)]


def azure(ticket: str) -> list[str]:
    """The path names the deployment, and the body another model."""
    endpoint = f"{os.environ['PROVIDER']}/azure"
    settings = {"azure_deployment": "my-deployment", "api_version": "2024-10-21", "api_key": "placeholder"}
    with openai.AzureOpenAI(azure_endpoint=endpoint, **settings) as client:
        answer = client.chat.completions.create(model="gpt-4o", messages=[{"role": "user", "content": ticket}])
    return [answer.choices[0].message.content, refund("A-17", 4200)]


def with_requests(ticket: str) -> list[str]:
    body = {"model": "desk", "messages": [{"role": "user", "content": ticket}]}
    answer = requests.post(f"{os.environ['OPENAI_BASE_URL']}/chat/completions", json=body).json()
    return [answer["choices"][0]["message"]["content"], refund("A-17", 4200)]


async def with_aiohttp(ticket: str) -> list[str]:
    """The async client of google-genai prefers aiohttp."""
    async with genai.Client().aio as client:
        config = {"tools": [get_order, refund]}
        answer = await client.models.generate_content(model="desk", contents=question(ticket), config=config)
        stream = await client.models.generate_content_stream(model="desk", contents=ticket)
        return [answer.text, await publish("".join([chunk.text async for chunk in stream]))]
