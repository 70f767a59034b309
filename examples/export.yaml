# A job that takes a second, and a step that looks every 200 ms whether it is done.
#
#   crane run examples/export.yaml
name: export
final_goal: Wait for a job that somebody else does
steps:
  - id: job
    tool: todo_store
    input: { action: add, text: "export the data" }
  - id: service            # stands for the service that does the job
    steps:
      - id: work
        wait: 1s
      - id: finish
        tool: todo_store
        depends_on: [work]
        input: { action: complete, todo_id: "${steps.job.output.todo.id}" }
  - id: ready
    tool: todo_store
    input: { action: get, todo_id: "${steps.job.output.todo.id}" }
    until: "output.todo.completed"
    every: 200ms
output:
  job: "${steps.ready.output.todo.text}"
  completed: "${steps.ready.output.todo.completed}"
