"""Plan the restore of a whole site, or of a dead node.

A person confirms one plan for many guests, which share the room that is left. The plan only gives
orders, and the planner carries them out. "Are we safe?" rehearses it for each node.
"""
