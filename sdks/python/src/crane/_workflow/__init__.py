"""What the code of a workflow uses: steps, tools, `ctx` and files."""
