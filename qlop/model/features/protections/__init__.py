"""Describe what PVE reports about each protection."""
