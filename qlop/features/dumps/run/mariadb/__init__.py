"""Dump and restore databases of MariaDB and MySQL.

These servers can't rename a database, and the two differ in many details. So loading a dump beside
the old data, and swapping both, needs more steps than with PostgreSQL.
"""
