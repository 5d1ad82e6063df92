"""Show load tests."""
