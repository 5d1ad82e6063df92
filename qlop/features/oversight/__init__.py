"""Follow all guests, nodes and ZFS pools over time, and collect their incidents."""
