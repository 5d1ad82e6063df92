"""Dumps of databases: take, test and restore them.

The backup of a guest can't give back one database or one table. A dump can, but one that was cut in
half restores without an error. So a dump counts as verified only after it was restored and
compared.
"""
