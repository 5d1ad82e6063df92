"""Derive replication jobs, HA resources and HA rules, in a safe order."""
