# run: serve crane serve
# run: crane run approvals.yaml --detach
# run: await find_waiting_run
# run: crane runs approve "$ID"
# run: crane runs watch "$ID"
# prints: "refunded": 80

# refund.yaml
input: { euros: 80 }
steps:
  - id: approval
    wait: { approval: "Refund ${input.euros} EUR?" }
    timeout: 3d
  - id: pay
    depends_on: [approval]
    tool: echo
    input: { refunded: "${input.euros}" }
