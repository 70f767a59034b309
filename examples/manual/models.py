"""One question to a model, with an answer of a given type."""

# prints: billing
from typing import Literal

import crane
from pydantic import BaseModel


class Triage(BaseModel):
    team: Literal["billing", "tech"]


@crane.workflow
async def triage(ctx: crane.Flow, ticket: str) -> str:
    answer = await ctx.llm("sort", model="local", prompt=f"Which team handles this? {ticket}", output=Triage)
    return answer.team


print(triage.run("I was charged twice."))
