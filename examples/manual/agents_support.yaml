# An agent whose tool is a plan.
# prints: on its way
input: { customer: ada, question: "Where is order 7?" }
plans:
  find_order:
    input: { customer: "", order: 0 }
    steps: [{ id: find, tool: echo, input: { state: on its way } }]
steps:
  - id: reply
    tool: agent
    input:
      prompt: "${input.question}"
      tools: [{ plan: find_order, input: { customer: "${input.customer}" } }]
