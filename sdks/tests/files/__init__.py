"""Files, against the real program and by plain HTTP."""
