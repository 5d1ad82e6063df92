"""Let guests survive the failure of their node, with replication and PVE HA."""
