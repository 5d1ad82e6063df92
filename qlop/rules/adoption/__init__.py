"""Start and stop managing existing guests, and keep managing them after a rename."""
