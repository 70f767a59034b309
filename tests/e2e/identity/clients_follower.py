"""Prints the events of a run, for test_clients.py. The arguments are the run and the seconds of patience."""

import sys

import crane

for event in crane.sync.Client(retry_for=float(sys.argv[2])).events(sys.argv[1]):
    print(f'"seq":{event.seq}', flush=True)
