"""Backups and scheduled snapshots of guests, and how long they are kept."""
