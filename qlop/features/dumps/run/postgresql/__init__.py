"""Dumps and restores of PostgreSQL."""
