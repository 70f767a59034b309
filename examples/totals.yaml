# The totals of several orders, two at a time. One of them cannot be added up, which does not stop the others.
#
#   crane run examples/totals.yaml
name: totals
final_goal: The total of each order
input:
  orders:
    - { id: A-1, price: 41, quantity: 7 }
    - { id: A-2, price: 3, quantity: unknown }
    - { id: A-3, price: 12.5, quantity: 2 }
steps:
  - id: order
    for_each: "${input.orders}"
    max_parallel: 2
    tolerate: 50%
    steps:
      - id: total
        tool: calculator
        input: { expression: "${item.price} * ${item.quantity}" }
      - id: line
        tool: echo
        input: { id: "${item.id}", total: "${steps.total.output}" }
output:
  totals: "${steps.order.output | reject('none') | list}"
  failed: "${steps.order.error.items | default([]) | map(attribute='index') | list}"
