"""Derive replication jobs, HA resources and HA rules, in a safe order.

PVE HA also moves a guest to a node that lacks its disks. So the copies must exist before HA may use
their nodes.
"""
