"""Load balancers, and the routes of published services."""
