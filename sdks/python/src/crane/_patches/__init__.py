"""All that the SDK changes in its process. Begin with `table`."""
