name: mail
final_goal: Mails an open question to the team, with the link that answers it.
# `data` is that of the message. A question without a link points to `console`.
input: { data: {}, console: "https://crane.example", from: crane@example.com, to: team@example.com }
steps:
  # The tool sends an Idempotency-Key, by which the service recognizes a repeated request.
  - id: send
    tool: http
    input:
      method: POST
      url: https://api.resend.com/emails
      headers: { authorization: "Bearer secret://MAIL_KEY" }
      json:
        from: "${input.from}"
        to: ["${input.to}"]
        subject: "${input.data.plan or 'A run'} is waiting for an answer"
        text: "${input.data.text}\n\nAnswer at ${input.data.link or input.console}\n"
    retry: { max_attempts: 20, initial: 5s, max: 1h }
    # While the service is down, the step may wait this long for its turn.
    start_within: 24h
