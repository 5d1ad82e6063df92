"""Plan the moves of guests, and predict the failure of each node. Pure.

Both ask where else a guest could run. So they lie together, and share the obstacles of a move.
"""
