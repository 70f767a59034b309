"""Transactions of both SDKs, on real databases. `.ci/transactions` runs these tests."""
