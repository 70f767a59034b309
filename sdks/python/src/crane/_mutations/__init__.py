"""Finds what code has changed in mutable values, and makes those changes again. No network."""
