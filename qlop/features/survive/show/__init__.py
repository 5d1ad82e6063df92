"""Show whether guests would survive the death of their node."""
