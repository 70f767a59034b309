# A model answers a question, and uses the calculator for it. It needs a model in crane.toml:
#
#   [models.local]
#   wire = "openai"
#   url = "http://127.0.0.1:11434/v1"
#   model = "qwen3"
#
#   crane run examples/agent.yaml --input question="What is 17 * 23?"
#
# Kill it in the middle: `crane run --resume` repeats no call that had finished.
name: agent
input: { question: "A crane lifts 17 crates of 23 kg each. How many kilograms is that?" }
budget: { model_calls: 10, tokens: 50000 }
steps:
  - id: solve
    tool: agent
    input:
      instructions: Use the calculator for all arithmetic. Then answer in one sentence.
      prompt: "${input.question}"
      tools: [calculator]
