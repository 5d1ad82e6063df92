"""Judge the protections of a site."""
