"""Commands that show what the daemon knows."""
