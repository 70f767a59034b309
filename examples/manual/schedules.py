# Needs schedules.toml as its crane.toml.
# run: STRIPE_WEBHOOK_SECRET=whsec_example python schedules.py
# prints: report for 20
# prints: booked in_7
import asyncio

import crane


@crane.workflow(schedule={"cron": "0 2 * * *", "timezone": "Europe/Berlin"})
def nightly(ctx: crane.sync.Flow) -> str:
    return f"report for {ctx.now().date()}"


@crane.workflow(
    hook={
        "verify": "stripe",
        "secrets": ["STRIPE"],
        "when": "${body.type == 'invoice.paid'}",
        "input": {"invoice": "${body.data.object.id}"},
    }
)
def paid(invoice: str) -> str:
    return f"booked {invoice}"


async def main() -> None:
    async with crane.running(), crane.Client() as client:
        tick = await client.run_plan("nightly")
        print((await client.wait(tick)).result)

        event = {"id": "evt_1", "type": "invoice.paid", "data": {"object": {"id": "in_7"}}}
        response = await client.try_hook("paid", event)
        print((await client.wait(str(response.run_id))).result)


asyncio.run(main())
