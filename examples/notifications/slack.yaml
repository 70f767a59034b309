name: slack
final_goal: Posts an open question to a Slack channel, with the link that answers it.
# `data` is that of the message. A question without a link points to `console`.
input: { data: {}, console: "https://crane.example" }
steps:
  - id: post
    tool: http
    input:
      method: POST
      url: secret://SLACK_WEBHOOK
      json:
        text: A run is waiting for an answer
        unfurl_links: false
        blocks:
          # Plain text, since a customer or a model may have written the question. Slack takes 3,000 characters.
          - { type: section, text: { type: plain_text, text: "${(input.data.text or 'A question')[:3000]}" } }
          - { type: section, text: { type: mrkdwn, text: "<${input.data.link or input.console}|Open the question>" } }
    retry: { max_attempts: 20, initial: 5s, max: 1h }
    # While Slack is down, the step may wait this long for its turn.
    start_within: 24h
