# prints: 4
steps:
  - id: book
    tool: fail   # fails three times, and then succeeds
    input: { times: 3 }
    retry: { max_attempts: 5, initial: 50ms }
    undo: { tool: echo, input: { cancelled: "${key}" } }
output: "${steps.book.output.attempts}"
