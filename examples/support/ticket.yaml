name: ticket
final_goal: Answers the ticket of a customer, after a person has approved the answer.
input: { id: T-1, email: ada@example.com, text: "Where is my teapot?" }
# The help desk posts each ticket to /hooks/ticket. A ticket that it sends twice has one key, and so one run.
hook:
  verify: { hmac: X-Signature }
  secrets: [HELPDESK]
  key: "${body.id}"
  labels: { customer: "${body.email}", ticket: "${body.id}" }
steps:
  # These four do not refer to each other, so they run at once.
  - { id: customer, tool: find_customer, input: { email: "${input.email}" } }
  - { id: orders, tool: find_orders, input: { email: "${input.email}" } }
  - { id: invoices, tool: find_invoices, input: { email: "${input.email}" } }
  - { id: parcels, tool: find_parcels, input: { email: "${input.email}" } }

  # A stranger wrote the ticket, so the model only gets tools that change nothing.
  - id: draft
    tool: agent
    input:
      instructions: Write a short, friendly answer to this ticket. Check the parcel and the handbook first.
      prompt:
        ticket: { id: "${input.id}", text: "${input.text}" }
        customer: "${steps.customer.output}"
        orders: "${steps.orders.output}"
        invoices: "${steps.invoices.output}"
        parcels: "${steps.parcels.output}"
      tools: [track_parcel, handbook.search]
      max_output: 1000
    budget: { model_calls: 8, tokens: 20000, on_exhausted: finish }
    retry: { max_attempts: 10, max: 10s }
    on_error: continue
  - id: answer
    tool: echo
    input: { text: "${steps.draft.output.text | default('Thank you. A colleague will write to you soon.')}" }

  # A subscription tells the team of this question, with chat.yaml.
  - id: approval
    wait: { approval: "Send this to ${input.email}? ${steps.answer.output.text}" }
    timeout: 3d

  - id: send
    depends_on: [approval]
    tool: send_mail
    input: { to: "${input.email}", subject: "Re: ${input.id}", text: "${steps.answer.output.text}" }
output: "${steps.answer.output.text}"
