"""A workflow that works for the tenant of its run."""

# prints: 2 invoices of acme
import crane


@crane.step
def count_invoices(tenant: str | None) -> int:
    return 2 if tenant == "acme" else 0


@crane.workflow(concurrency={"key": "${run.tenant}", "limit": 5})  # five runs at a time for each tenant
def report(ctx: crane.sync.Flow) -> str:
    return f"{count_invoices(ctx.tenant)} invoices of {ctx.tenant}"


print(report.options(labels={"customer": "acme"}, priority="low").run())
