"""Dumps and restores of MariaDB."""
