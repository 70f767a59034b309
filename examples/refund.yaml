# A refund that somebody has to approve if it is large. Nobody answers here, so a second later the answer is
# the default, and nothing is paid.
#
#   crane run examples/refund.yaml
#   crane run examples/refund.yaml --input amount=20     # small enough to be paid at once
name: refund
final_goal: Small refunds at once, larger ones when somebody approves
input: { order: A-17, amount: 80 }
steps:
  - id: approval
    when: "input.amount > 50"
    steps:
      - id: ask
        tool: echo
        input: { text: "Refund ${input.amount} EUR for ${input.order}?" }
      - id: answer
        wait: { approval: "${steps.ask.output.text}", default: { approved: false } }
        timeout: 1s
  - id: refund
    tool: echo
    when: "steps.approval.status == 'skipped' or steps.approval.output.approved"
    input: { order: "${input.order}", amount: "${input.amount}" }
output:
  approval: "${steps.approval.status}"
  refund: "${steps.refund.status}"
