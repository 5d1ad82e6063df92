"""Commands for backups, dumps and missing guests."""
