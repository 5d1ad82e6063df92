"""Dumps of databases: take, test and restore them."""
