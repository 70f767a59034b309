"""What workflows promise, shown with real nodes and workers in both languages.

Most tests write a workflow with programs.py, and apps/interpreter.py or its twin in typescript/test/cases carries it
out with the SDK. The worker reads the program at the start of each attempt, so a test deploys new code by replacing a
file.
"""
