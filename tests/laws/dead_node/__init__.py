"""The law of the way back from a dead node."""
