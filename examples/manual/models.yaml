# One question to a model, with an answer that fits a schema.
# prints: billing
steps:
  - id: sort
    tool: llm
    input:
      prompt: Which team handles this? I was charged twice.
      schema: { type: object, properties: { team: { enum: [billing, tech] } }, required: [team] }
