"""The commands that make and list backups."""
