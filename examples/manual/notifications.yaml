# run: crane run notifications.yaml --input data='{"run_id": "7", "text": "no stock"}'
# prints: Run 7 has failed: no stock

# on_failure.yaml
steps:
  - { id: alert, tool: echo, input: { text: "Run ${input.data.run_id} has failed: ${input.data.text}" } }
