"""Find what stays with the old VMID when another guest takes the place of a guest.

PVE ties backups, jobs, permissions, pools, HA and replication to a VMID. ``references`` names them
before the change, ``chores`` has root's commands afterwards, and ``left_behind`` reports them.
"""
