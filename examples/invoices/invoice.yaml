name: invoice
input: { scan: null }
steps:
  - id: read
    tool: llm
    input:
      prompt: Read this invoice. Give its total in euros.
      files: ["${input.scan}"]
      temperature: 0
      schema:
        properties: { supplier: { type: string }, number: { type: string }, total: { type: number } }
        required: [supplier, number, total]
        type: object
  - id: large
    when: steps.read.output.total > 1000
    steps:
      - { id: tell, tool: tell_approver, input: { number: "${steps.read.output.number}", link: "${signals.check.url}" } }
      - id: check
        depends_on: [tell]
        timeout: 3d
        wait:
          approval: |
            Pay ${steps.read.output.total} EUR to ${steps.read.output.supplier}?
            A model has read this from invoice ${steps.read.output.number}. Please compare. ${input.scan}
  - { id: book, tool: book, depends_on: [large], input: { invoice: "${steps.read.output}", scan: "${input.scan}" } }
