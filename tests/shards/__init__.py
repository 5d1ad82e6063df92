"""Run the tests as named shards, and keep the result of each. ``scripts/check`` calls this."""
