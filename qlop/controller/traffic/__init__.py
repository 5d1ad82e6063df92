"""Watch the traffic of the site, beside the cycles."""
