"""The worker protocol: how a worker polls for tasks, holds them, and reports their text and their ends."""
