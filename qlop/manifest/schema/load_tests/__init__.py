"""The schema of load tests."""
