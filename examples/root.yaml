# A square root in turns: each one continues with the result of the turn before, until it is good enough.
#
#   crane run examples/root.yaml
#   crane run examples/root.yaml --input number=1000
name: root
final_goal: A square root, by Heron's method
input: { number: 2 }
steps:
  - id: guess
    until: "output.error < 0.001"
    max_turns: 50
    steps:
      - id: root
        tool: calculator
        input: { expression: "(${last.root | default(input.number)} + ${input.number} / ${last.root | default(input.number)}) / 2" }
      - id: error
        tool: calculator
        input: { expression: "${steps.root.output} ** 2 - ${input.number}" }
      - id: result
        tool: echo
        input: { root: "${steps.root.output}", error: "${steps.error.output}", turns: "${turn}" }
output:
  root: "${steps.guess.output.root | round(3)}"
  turns: "${steps.guess.output.turns}"
