"""Carries the requests of other libraries to the node's model proxy, and warns of those that go past it."""
