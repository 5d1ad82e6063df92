"""Find guests that are down or hang although qlop does not manage them, and damaged ZFS pools."""
