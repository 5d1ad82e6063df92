"""Generate desired states and clusters for property tests."""
