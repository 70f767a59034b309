"""DSPy, which has an HTTP client of its own."""

import dspy

from frameworks.apps.styles.desk import get_order, instructions, question, refund

TURNS = "get_order refund submit"

react = dspy.ReAct(dspy.Signature("question -> answer", instructions), tools=[get_order, refund])


def model(cache: bool = False) -> object:
    return dspy.context(lm=dspy.LM("openai/gpt-4o-mini", cache=cache))


def support(ticket: str) -> str:
    with model():
        return react(question=question(ticket, TURNS)).answer


def cached(ticket: str) -> str:
    """By default, DSPy has a cache of its own, which could answer a replay in place of the record."""
    with model(cache=True):
        return react(question=question(ticket, TURNS)).answer


async def awaited(ticket: str) -> str:
    with model():
        return (await react.acall(question=question(ticket, TURNS))).answer


def batch(ticket: str) -> str:
    with model():
        example = dspy.Example(question=question(ticket, TURNS)).with_inputs("question")
        return react.batch([example], num_threads=2, disable_progress_bar=True)[0].answer
