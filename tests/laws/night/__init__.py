"""The law of the night: what qlop does at night is what it said by day."""
