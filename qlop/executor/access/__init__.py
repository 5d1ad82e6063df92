"""Change firewall rules in a trial, and probe them."""
