"""Decide which of several daemons may change the cluster."""
