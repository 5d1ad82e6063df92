"""Ask before undoing what people did around a guest: to its node, snapshots, jobs and rules."""
