"""Playbooks, scripts and updates of packages in guests, and the growth of file systems.

All of these are runs: a script that qlop starts in a guest, and whose result the guest records on
its own disk. They share the connection, the records and the handling of lost answers. A failed run
is not repeated unasked, because it may restart a database.
"""
