"""The HTTP client of all other layers: addresses, connections, repeats and failover."""
