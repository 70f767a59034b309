"""Carries out the programs of workflows/oracle. plain.py runs the interpreter without Crane, and worker.py with it."""
