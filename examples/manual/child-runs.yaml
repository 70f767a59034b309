# prints: 2000
steps:
  - id: square
    for_each: "${range(2000)}"
    child_runs: 500   # four runs of 500 items each
    tool: calculator
    input: { expression: "${item} ** 2" }
output: "${steps.square.output | length}"
