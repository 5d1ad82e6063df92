"""Change an existing guest: its power, its node and its snapshots."""
