"""Observe, plan, act, and observe again.

The planner is pure, and the observer and the executor don't plan. This package joins them, and has
what lasts from one cycle to the next: the active manifests, and the last status.

Each cycle plans from what it sees, and not from a queue of events. So a lost event or a restart
only delays a change. Begin with ``cycle.py``.
"""
