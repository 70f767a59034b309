"""Carries out the programs of workflows/oracle. plain.py runs the interpreter without Crane, and worker.py with it.

payer.py is the worker for the programs that pay into a ledger.
"""
