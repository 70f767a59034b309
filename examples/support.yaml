# A support agent looks an order up, and asks you before it refunds anything. It needs a model: see agent.yaml.
#
#   crane run examples/support.yaml
#
# The two plans stand for your shop. Replace their steps with http calls, or give the agent your own tools.
name: support
input: { ticket: "The teapot of order A-17 arrived broken. I would like my money back." }
budget: { model_calls: 10, on_exhausted: finish }
plans:
  find_order:
    final_goal: Returns the item and the price of an order.
    input: { order: "" }
    steps:
      - id: orders
        tool: echo
        input: { A-17: { item: teapot, paid: 41 }, A-18: { item: kettle, paid: 65 } }
    output: "${steps.orders.output[input.order] | default('no such order')}"
  refund:
    final_goal: Pays money for an order back.
    input: { order: "", amount: 0 }
    steps:
      - id: pay
        tool: echo
        input: { order: "${input.order}", refunded: "${input.amount}" }
steps:
  - id: solve
    tool: agent
    input:
      instructions: You resolve tickets. Look the order up, refund broken items, and then write to the customer.
      prompt: "${input.ticket}"
      tools:
        - { plan: find_order }
        - { plan: refund, approve: always }
