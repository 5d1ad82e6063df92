"""The commands in holds work."""
