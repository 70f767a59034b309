"""`Worker`, the ways to serve it, and the ways to start and await the runs of its workflows."""
