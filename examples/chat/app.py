"""A shop's chat with OpenAI Agents. It sees only the orders of its customer, and asks before a refund."""

import agents
import crane
import shop
from fastapi import FastAPI
from fastapi.staticfiles import StaticFiles
from openai import AsyncOpenAI

crane.instrument()
agents.set_tracing_disabled(True)
model = agents.OpenAIChatCompletionsModel("assistant", AsyncOpenAI(base_url="http://127.0.0.1:8092/v1", api_key="none"))
app = FastAPI(lifespan=lambda _: crane.running())


@agents.function_tool(description_override="Returns the orders of the customer.")
@crane.step(pure=True)
def orders(customer: agents.RunContextWrapper[str]) -> list[dict[str, str | int]]:
    return shop.orders(customer.context)  # The model neither sees the context nor can set it.


@agents.function_tool(description_override="Pays an order back.", failure_error_function=lambda _, error: str(error))
@crane.step(idempotent=False, approve=True)
def refund(customer: agents.RunContextWrapper[str], order: str) -> str:
    return shop.refund(customer.context, order)


@agents.function_tool(description_override="Reminds the customer of something after some seconds.")
async def remind(customer: agents.RunContextWrapper[str], about: str, seconds: int) -> str:
    await chat.options(delay=seconds).start_async(customer.context, f"This reminder is due: {about}")
    return "The reminder is set."


@crane.workflow(thread={"key": "${input.customer}", "confirm": ["refund"]}, budget={"usd": 0.50})
async def chat(ctx: crane.Flow, customer: str, text: str) -> str:
    desk = agents.Agent[str]("desk", instructions="Help with orders.", model=model, tools=[orders, refund, remind])
    # A turn that has failed or was stopped has left nothing in the state, although it may have refunded.
    notes = [f"Unanswered: {one.input['text']} Done: {one.steps} Unsure: {one.unknown}" for one in ctx.interrupted]
    said: list[agents.TResponseInputItem] = [{"role": "user", "content": one} for one in [*notes, text]]
    result = agents.Runner.run_streamed(desk, [*ctx.state([]), *said], context=customer)
    async for _ in result.stream_events():
        pass  # The page gets the text from Crane.
    ctx.set_state(result.to_input_list())
    return result.final_output


@app.post("/pass")
async def chat_pass(customer: shop.Customer) -> crane.ChatPass:
    own = {"customer": customer}
    return await chat.chat_pass(input=own, labels=own, tools=["orders"], confirm=["refund"], regenerate=True)


app.mount("/", StaticFiles(directory="page/dist", html=True))
