"""What `llm` and `agent` send to providers. `.ci/frameworks` runs these tests, since some need the official SDKs."""
