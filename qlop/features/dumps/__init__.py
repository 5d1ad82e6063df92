"""Dumps of databases: take, test and restore them.

The backup of a guest can't give back one database or one table. A dump can, but one that was cut in
half restores without an error. So a dump counts as verified only after it was restored and
compared.

Its folder is the only list of dumps. mydumper and mariadb-backup would block writes, and the user
``postgres`` could delete what it saves, so qlop uses none of them.
"""
