"""A chat with an agent of the OpenAI Agents SDK, which reads new messages while it works."""

import crane
from agents import Agent, RunConfig, Runner, TResponseInputItem, function_tool
from agents.run import CallModelData, ModelInputData

crane.instrument()


@function_tool
@crane.step(pure=True)
def get_order(order: str) -> str:
    """Looks up an order."""
    return f"{order} is a teapot for 4200 cents"


@function_tool
@crane.step(idempotent=False, approve=True)
def refund(order: str, cents: int) -> str:
    """Pays money back."""
    return f"refunded {cents} cents for {order}"


desk = Agent(name="desk", model="gpt-6-luna", tools=[get_order, refund])


@crane.workflow(thread={"key": "${input.chat}"})
async def support(ctx: crane.Flow, chat: str, text: str) -> str:
    taken: list[tuple[int, TResponseInputItem]] = []  # each with its position

    def with_taken(items: list[TResponseInputItem]) -> list[TResponseInputItem]:
        for position, item in taken:
            items.insert(position, item)
        return items

    async def steer(call: CallModelData[None]) -> ModelInputData:
        for message in await ctx.inbox():
            taken.append((len(call.model_data.input) + len(taken), {"role": "user", "content": message["text"]}))
        return ModelInputData(with_taken(call.model_data.input), call.model_data.instructions)

    history: list[TResponseInputItem] = [*ctx.state([]), {"role": "user", "content": text}]
    result = await Runner.run(desk, history, run_config=RunConfig(call_model_input_filter=steer))
    ctx.set_state(with_taken(result.to_input_list()))
    return result.final_output


if __name__ == "__main__":
    crane.serve()
