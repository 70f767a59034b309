"""What one caller must not do to the others: hand its context to their runs, or write into the worker's log."""
