"""Let changes wait for their load tests."""
