"""Records two runs of an agent, which an evaluation can replay."""

# prints: 391
import crane


@crane.workflow
async def tutor(ctx: crane.Flow, question: str) -> str:
    return await ctx.agent("answer", instructions="Explain your answer.", prompt=question, tools=["calculator"])


for question in ("What is 17 * 23?", "Why is 1 not a prime?"):
    print(tutor.run(question))
