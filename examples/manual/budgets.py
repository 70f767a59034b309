"""A budget for a run, and a smaller one for the agent in it."""

# prints: 391
import crane


@crane.workflow(budget={"tokens": 200_000, "time": "15m"})
async def solve(ctx: crane.Flow, question: str) -> str:
    limit = {"model_calls": 5, "on_exhausted": "finish"}  # the fifth call has to be the answer
    return await ctx.agent("work", prompt=question, tools=["calculator"], budget=limit)


print(solve.run("What is 17 * 23?"))
