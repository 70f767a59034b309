"""Submits runs to the node at argv[1] with the generated client."""

import sys

from crane_client import Client
from crane_client.api.plans import put_plan
from crane_client.api.runs import get_run, submit_run
from crane_client.models import PlanDocument, PlanRun, PromptRun, Run, StoredPlanRun

client = Client(base_url=sys.argv[1], raise_on_unexpected_status=True)


def submit(body: PromptRun | PlanRun | StoredPlanRun) -> Run:
    run = submit_run.sync(client=client, body=body, wait="30s")
    assert isinstance(run, Run), run
    return run


run = submit(PromptRun(prompt="calculate 2 + 3"))
assert (run.status, run.result) == ("completed", 5.0), run

step = {"id": "sum", "tool": "calculator", "input": {"expression": "${input.n} + 1"}, "timeout": "5s"}
plan = PlanDocument.from_dict({"input": {"n": 1}, "steps": [step]})
run = submit(PlanRun(plan=plan))
assert (run.status, run.result) == ("completed", 2.0), run

put_plan.sync("sum", client=client, body=plan)
run = submit(StoredPlanRun(plan_name="sum"))
assert (run.status, run.result) == ("completed", 2.0), run

read = get_run.sync(run.run_id, client=client)
assert isinstance(read, Run) and read.plan.steps[0].timeout == "5s", read
print(f"submitted and read {run.run_id}")
