"""Answer "Are we safe?" for all guests, managed or not: backups, starts and node failures."""
