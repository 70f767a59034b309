"""`Client`, and the requests that it shares with the handles of workflows."""
