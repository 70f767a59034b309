"""The provider of models that the testing kit runs, and whose answers a test writes."""
