"""Submits runs to the node at argv[1] with the client that openapi-generator makes."""

import sys

from crane_openapi import ApiClient, Configuration, NewRun, PlanDocument, PlanRun, PromptRun, Run, RunsApi

runs = RunsApi(ApiClient(Configuration(host=sys.argv[1])))


def submit(body: PromptRun | PlanRun) -> Run:
    return runs.submit_run(NewRun(body), wait="30s")


run = submit(PromptRun(prompt="calculate 2 + 3"))
assert (run.status, run.result) == ("completed", 5.0), run

# From a dict the client makes a plan that has null in each field that is not set.
step = {"id": "sum", "tool": "calculator", "input": {"expression": "${input.n} + 1"}, "timeout": "5s"}
plan = PlanDocument.from_dict({"input": {"n": 1}, "steps": [step]})
assert plan and plan.to_dict()["output"] is None, plan
run = submit(PlanRun(plan=plan))
assert (run.status, run.result) == ("completed", 2.0), run

read = runs.get_run(run.run_id).actual_instance
assert read.result == 2.0 and read.plan.steps[0].timeout == "5s", read
print(f"submitted and read {run.run_id}")
