"""Load tests with k6, which a change must pass."""
