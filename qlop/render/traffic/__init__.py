"""Show the traffic of the site."""
