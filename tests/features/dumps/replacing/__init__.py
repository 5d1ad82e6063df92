"""Restores that replace a database in use."""
