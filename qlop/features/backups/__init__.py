"""Backups and scheduled snapshots of guests, and how long they are kept.

Backups must go on while qlop is off. So PVE's own jobs make them, and this feature writes the jobs
and checks their results. A backup is data: a retention that would delete more asks first.
"""
