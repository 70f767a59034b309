"""A worker whose threads have large messages and states."""

import crane


@crane.workflow(thread={"key": "${input.chat}"})
def talk(ctx: crane.sync.Flow, chat: str, text: str, files: list[crane.File] | None = None) -> str:
    if chat == "open":
        ctx.sleep(3600)
    if chat == "echo":
        ctx.set_state(text)
        return text
    return "thanks"


crane.serve()
