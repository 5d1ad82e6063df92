"""Copies of guests on the closed test network: make, check and delete them.

Only a restore proves a backup. But a copy has the addresses, passwords and timers of its original,
so it must never reach the real network. It gets a bridge, because one wrong tag connects a VLAN.
"""
