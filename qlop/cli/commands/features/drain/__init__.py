"""Commands for the maintenance of nodes."""
