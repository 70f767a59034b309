# Reads pages, takes notes on each, and answers a question from the notes. It needs a model: see agent.yaml.
#
#   crane run examples/research.yaml --input 'urls=["https://example.com"]' --input question="What is this site for?"
name: research
input:
  question: What are these domains for, and who runs them?
  urls: ["https://example.com", "https://www.iana.org/help/example-domains"]
budget: { tokens: 500000, time: 30m }
steps:
  - id: page
    for_each: "${input.urls}"
    tolerate: 25%
    steps:
      - id: fetch
        tool: http
        input: { method: GET, url: "${item}" }
      - id: notes
        tool: llm
        input:
          instructions: "Write down the address of the page, and what in it helps to answer: ${input.question}"
          prompt: "${item}\n\n${(steps.fetch.output.body if steps.fetch.output.body is defined else steps.fetch.output.json | tojson)[:20000]}"
  - id: report
    tool: llm
    input:
      instructions: "Answer from these notes alone, and name your sources: ${input.question}"
      prompt: "${steps.page.output | select | map(attribute='text') | list}"
