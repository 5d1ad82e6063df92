"""Replace a guest by a new one, and move its persistent disks."""
