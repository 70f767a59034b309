#!/bin/sh
# A model makes the plan of a prompt. It needs a model in crane.toml (see agent.yaml), and also:
#
#   [planner]
#   model = ["local"]
#
# `crane run --prompt "..."` does all of this at once. Here the plan is saved and drawn before it runs.
set -eu
crane=${CRANE:-crane}
"$crane" run --plan-only --prompt "${1:-Three of us share a bill of 126 euros. Put my share on my to-do list.}" >plan.json
"$crane" plan graph plan.json
"$crane" run plan.json
