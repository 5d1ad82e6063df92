"""The commands that take, list and restore dumps."""
