"""What threads and delayed runs promise, shown with real nodes and the worker apps/threaded.py or its twin."""
