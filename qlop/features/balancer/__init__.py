"""Load balancers, and the routes of published services.

qlop has no ACME client, because certificates would expire while it is stopped.
"""
