"""The parts of the commands for backups and dumps."""
