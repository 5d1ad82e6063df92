"""The firewall of PVE: its API, and what its rules do to connections."""
