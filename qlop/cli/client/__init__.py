"""Find a running daemon, and ask it."""
