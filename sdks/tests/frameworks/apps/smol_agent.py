"""smolagents: Chat Completions, streamed, with tools in threads and a managed agent, without async."""

import shop
from smolagents import OpenAIModel, ToolCallingAgent, tool

tools = [tool(one) for one in shop.TOOLS]
desk_model, policy_model = OpenAIModel("desk"), OpenAIModel("policy")


def desk(ticket: str) -> str:
    policy = ToolCallingAgent([], policy_model, name="ask_policy", description="Knows the rules.", verbosity_level=-1)
    front = ToolCallingAgent(
        tools,
        desk_model,
        managed_agents=[policy],
        instructions=shop.instructions(),
        stream_outputs=True,
        max_steps=8,
        verbosity_level=-1,
    )
    return str(front.run(shop.question(ticket)))
