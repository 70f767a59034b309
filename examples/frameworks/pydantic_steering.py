"""A chat with an agent of Pydantic AI, which reads new messages while it works."""

import crane
from pydantic_ai import Agent, ModelMessage, RunContext
from pydantic_ai.capabilities import Hooks
from pydantic_ai.models import ModelRequestContext

crane.instrument()


@crane.step(pure=True)
def get_order(order: str) -> str:
    """Looks up an order."""
    return f"{order} is a teapot for 4200 cents"


@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    """Pays money back."""
    return f"refunded {cents} cents for {order}"


async def steer(run: RunContext[None], request: ModelRequestContext) -> ModelRequestContext:
    for message in await crane.current().inbox():
        run.enqueue(message["text"])
    return request


desk = Agent("openai-responses:gpt-6-luna", tools=[get_order, refund], capabilities=[Hooks(before_model_request=steer)])


@crane.workflow(thread={"key": "${input.chat}"})
async def support(ctx: crane.Flow, chat: str, text: str) -> str:
    result = await desk.run(text, message_history=ctx.state([], list[ModelMessage]))
    ctx.set_state(result.all_messages())
    return result.output


if __name__ == "__main__":
    crane.serve()
