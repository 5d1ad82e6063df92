"""Take the snapshots that people order for some time, and delete them at their end."""
