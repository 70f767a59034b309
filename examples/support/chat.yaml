name: chat
final_goal: Posts an open question to the team's chat, with the link that answers it.
# A subscription to wait.opened starts this plan with its message.
input: { data: { labels: {}, text: "", link: "" } }
steps:
  - id: post
    tool: http
    input:
      method: POST
      url: http://127.0.0.1:8090/chat
      json:
        ticket: "${input.data.labels.ticket | default('')}"
        text: "${input.data.text}"
        link: "${input.data.link}"
    retry: { max_attempts: 10, max: 10s }
