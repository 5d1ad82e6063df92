"""Hold actions that are too many at once, or that have to wait for others."""
