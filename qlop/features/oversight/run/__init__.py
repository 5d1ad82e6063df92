"""Follow the guests, their agents and the ZFS pools."""
