name: helpful
final_goal: Scores an answer of the support desk. It is helpful if it says when the parcel arrives.
# An evaluation starts this plan twice for each ticket: with the recorded run, and with its replay.
input: { input: {}, result: "", calls: [] }
steps:
  # A real scorer would often ask a model here.
  - id: check
    tool: echo
    input: { helpful: "${1 if 'arrives' in input.result | string else 0}" }
output: "${steps.check.output}"
