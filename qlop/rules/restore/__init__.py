"""Restore guests from backups, because a person ordered it."""
