"""The rules of the planner for every guest: whose it is, whether it exists, and how it changes.

Most of what qlop decides is decided here. A rule reads the manifests, the observation and the
history, and proposes an action or holds the guest, with a reason and a remedy. It uses no network
and no clock, so a test can give it any cluster as a value.

The rules lie below ``features``, which build on them. ``planner`` lies above both, and has the
order in which they apply. Begin with ``builder``, through which each rule changes the plan.
"""
