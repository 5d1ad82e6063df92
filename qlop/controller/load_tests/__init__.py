"""Run load tests with k6."""
