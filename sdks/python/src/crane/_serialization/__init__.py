"""Python's values as the API's JSON and back, by their declared types or by their classes. No network."""
