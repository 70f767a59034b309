# A budget for a run, and a smaller one for the agent in it.
# prints: 391
budget: { tokens: 200000, time: 15m }
steps:
  - id: work
    tool: agent
    input: { prompt: "What is 17 * 23?", tools: [calculator] }
    budget: { model_calls: 5, on_exhausted: finish }
