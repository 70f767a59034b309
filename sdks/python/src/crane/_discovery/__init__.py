"""Finds the server for a worker or a client, and starts the embedded node if there is none."""
