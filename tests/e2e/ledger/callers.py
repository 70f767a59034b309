"""An application whose callers give a slow payment up, and try again. callers.mjs has the ways of TypeScript."""

import asyncio
import os
from contextlib import suppress
from typing import Any

import crane
import httpx
import tenacity

PATIENCE_SECONDS = 0.3
bank = httpx.AsyncClient(base_url=os.environ["BANK"], timeout=None, trust_env=False)


async def post(path: str, **body: object) -> Any:
    return (await bank.post(path, json=body)).raise_for_status().json()


async def find_payout(claim: int) -> str | None:
    return (await post("/search", claim=claim, reference=crane.current().reference))["receipt"]


@crane.step(reconcile=find_payout, timeout="10m")
async def pay(claim: int) -> str:
    answer = await post("/pay", claim=claim, cents=100, reference=crane.current().reference, approver=None)
    return answer["payout"]["receipt"]


@crane.step
async def announce(claim: int) -> None:
    await post("/try", claim=claim)


async def try_once(claim: int) -> str:
    await announce(claim)
    return await asyncio.wait_for(pay(claim), PATIENCE_SECONDS)


@crane.workflow(lease="5m")
async def settle(claim: int, way: str) -> str:
    if way == "tenacity":
        return await tenacity.AsyncRetrying(wait=tenacity.wait_fixed(0.05))(try_once, claim)
    while True:
        with suppress(TimeoutError):
            return await try_once(claim)


crane.serve()
