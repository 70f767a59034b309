"""The workflows of tests/stores/notes.tar.gz, in two code versions. Do not edit them: the waiting runs replay this."""

import os

import crane

IS_OLD = os.environ["CRANE_CODE_VERSION"] == "v1"


@crane.step(pure=True)
def propose(is_old: bool) -> int:
    return 40 if is_old else 900


@crane.workflow
def offer(ctx: crane.sync.Flow) -> int:
    ctx.now()
    amount = propose(IS_OLD)
    ctx.approve("Pay?")
    return amount


@crane.workflow
def refund(ctx: crane.sync.Flow, amount: int) -> int:
    ctx.approve("Refund?")
    return amount if IS_OLD else 100 * amount


@crane.workflow
def claim(child: bool) -> int:
    return refund.options(child=child)(4200 if IS_OLD else 42)


@crane.workflow(concurrency={"key": "desk"})
def remind() -> str:
    return "reminded"


crane.serve()
