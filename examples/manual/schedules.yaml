# prints: "day": "20

schedule: { cron: "0 2 * * *", timezone: Europe/Berlin }
steps:
  - { id: report, tool: echo, input: { day: "${run.scheduled_at[:10]}" } }
