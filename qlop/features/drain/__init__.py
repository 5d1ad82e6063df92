"""Drains of nodes, their maintenance, rebalancing, and the room for a node failure.

PVE's ``migrateall`` has one target and no budget, and reports success although guests stay. Here a
drain is a desired state: it goes on after a restart, and each guest that can't move has a reason.
"""
