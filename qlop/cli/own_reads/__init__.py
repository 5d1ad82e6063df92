"""What a command reads by itself, from PVE and from the files of the daemon."""
