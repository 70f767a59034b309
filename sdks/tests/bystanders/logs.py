"""Has the text in its argument reach the worker's log in every way. Its twin is logs.mjs."""

import logging
import sys
import warnings
from contextlib import suppress

import crane


@crane.tool
def in_tool(text: str):
    crane.current().logger.warning("tool logs %s", text)
    cause = KeyError()
    vars(cause)["__notes__"] = [text]
    cause.__cause__ = OSError(f"cause {text}")
    raise ValueError(f"tool fails {text}") from cause


@crane.step(retry=1)
def in_step(text: str):
    crane.current().logger.warning("step logs %s", text)
    raise ValueError(f"step fails {text}")


@crane.workflow
def flow(ctx: crane.Flow, text: str):
    ctx.logger.warning("workflow logs %s", text)
    with suppress(Exception):
        in_tool.options(retry=1)(text)
    with suppress(Exception):
        in_step(text)
    raise ValueError(f"workflow fails {text}")


logging.basicConfig()
with crane.running(), suppress(Exception):
    flow.run(sys.argv[1])
warnings.warn(crane.ReplayWarning(f"kit warns {sys.argv[1]}", "misuse"), stacklevel=1)
