"""Submits runs to the node at argv[1] with the generated client, and serves a tool."""

import sys

from crane_client import Client
from crane_client.api.plans import put_plan, run_plan
from crane_client.api.runs import get_run, submit_run
from crane_client.api.workers import declare_tool, work
from crane_client.models import (
    PlanDocument,
    PlanRun,
    PromptRun,
    Run,
    StoredPlanOptions,
    StoredPlanRun,
    TaskResult,
    ToolDeclaration,
    VersionedTool,
    WorkRequest,
)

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
again = run_plan.sync("sum", client=client, body=StoredPlanOptions.from_dict({"input": {"n": 2}}), wait="30s")
assert isinstance(again, Run) and again.result == 3.0, again

read = get_run.sync(run.run_id, client=client)
assert isinstance(read, Run) and read.plan.steps[0].timeout == "5s", read
print(f"submitted and read {run.run_id}")

tool = declare_tool.sync("shout", client=client, body=ToolDeclaration(description="Shouts."))
plan = PlanDocument.from_dict({"steps": [{"id": "a", "tool": "shout", "input": {"text": "hi"}}]})
run = submit_run.sync(client=client, body=PlanRun(plan=plan))
[task] = work.sync(client=client, body=WorkRequest(tools=[VersionedTool("shout", tool.schema)], wait="30s")).tasks
work.sync(client=client, body=WorkRequest(results=[TaskResult(task.task, output=task.input_["text"].upper())]))
assert get_run.sync(run.run_id, client=client).execution_log[0].output == "HI"
