"""Plan backup jobs, ordered backups and snapshots, and judge what exists. Pure.

A job that exists proves no backup. So the status comes from the archives themselves:
``holdings.py`` sums up what each guest has, and the other modules ask it.
"""
