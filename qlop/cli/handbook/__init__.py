"""Read the facts for the handbook of a site, and write its files."""
