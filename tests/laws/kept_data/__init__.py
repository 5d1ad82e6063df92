"""The law of kept data: no default loses a backup, a snapshot or a volume."""
