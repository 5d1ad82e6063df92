"""Describe the impact of a change on the users of a guest."""

from enum import IntEnum


class Impact(IntEnum):
    """The possible impacts, from none to the worst. Several changes have the worst of theirs.

    The journal has the names, so the numbers may change.
    """

    NONE = 0
    """No effect on a running guest."""
    HOT = 1
    """Done while the guest runs, with hardly any effect (a live migration, a new NIC)."""
    REBOOT = 2
    """Takes effect after a reboot. PVE keeps a written value pending until then."""
    DISCONNECT = 3
    """The guest keeps running, but users may lose the connection: another VLAN or address."""
    DOWNTIME = 4
    """The guest is down during the change, or after it."""
    DATA_LOSS = 5
