"""Read replication jobs, HA resources and HA rules."""
