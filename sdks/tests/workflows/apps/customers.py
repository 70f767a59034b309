"""A worker whose workflow is started by a webhook, for a tenant, and needs approvers: `customers.py SETTINGS`."""

from typing import TYPE_CHECKING, Any

import crane

if TYPE_CHECKING:
    from workflows.apps import world
else:
    import world

worker = world.worker


@worker.tool
def stamp(ctx: crane.Context, scan: crane.File) -> crane.File:
    return crane.File.from_bytes(f"{scan.read().decode()} of {ctx.tenant}".encode(), "stamped.txt")


@crane.step(idempotent=False, approvers={"groups": ["finance"]})
def refund(cents: int) -> int:
    world.write(crane.current().run_id, target="refund", text=str(cents))
    return cents


@worker.workflow(
    hook={
        "verify": {"hmac": "x-signature"},
        "secrets": ["SHOP"],
        "when": "${body.type == 'paid'}",
        "key": "${body.id}",
        "input": {"text": "${body.text}"},
        "labels": {"customer": "${body.customer}"},
    }
)
def shop(ctx: crane.sync.Flow, text: str) -> Any:
    stamped = ctx.call("stamp", {"scan": crane.File.from_bytes(text.encode(), "scan.txt")}, output=crane.File)
    return {"tenant": ctx.tenant, "text": stamped.read().decode()}


@worker.workflow
def shop_refund(ctx: crane.sync.Flow) -> Any:
    approval = ctx.approve("Refund?", approvers={"not_submitter": True})
    return [approval.by, refund(5)]


world.serve()
