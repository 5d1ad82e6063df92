"""Dump and restore databases of MariaDB and MySQL."""
