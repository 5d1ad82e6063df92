"""Watch risky changes, and undo those that make a guest unhealthy."""
