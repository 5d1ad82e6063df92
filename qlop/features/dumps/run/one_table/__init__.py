"""Restore one table of a dump beside the existing one, in each kind of server."""
