"""Drains of nodes, their maintenance, rebalancing, and the room for a node failure."""
