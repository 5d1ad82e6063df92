"""Bring the guests of a dead node back on other nodes."""
