"""Cut the links between a node and the others, and restore them.

An isolated node continues to run. It answers calls from its own copy of ``/etc/pve``, which does
not change, and it has no quorum. The other nodes see it as offline. When the links are back, the
node takes the ``/etc/pve`` of the others. Its processes continue.
"""

import copy
from dataclasses import replace

from pvesim.core.engine import SHARED, World
from pvesim.core.state import Guest


def isolate(world: World, name: str) -> None:
    """Cut the links between a node and all others. Clients can still connect to every node."""
    if name in world.isolated_at:
        return
    world.copies[name] = {
        "guests": {guest.vmid: _own(guest, name) for guest in world.guests.values()},
        **{part: copy.deepcopy(getattr(world, part)) for part in SHARED if part != "guests"},
    }
    for guest in [guest for guest in world.guests.values() if guest.node == name]:
        world.guests[guest.vmid] = _copy(guest)
    world.isolated_at[name] = world.now


def _own(guest: Guest, name: str) -> Guest:
    """Return the isolated node's view of a guest: a copy, unless the guest is on that node."""
    return guest if guest.node == name else _copy(guest)


def _copy(guest: Guest) -> Guest:
    return replace(
        guest,
        config=dict(guest.config),
        pending=dict(guest.pending),
        deletes=dict(guest.deletes),
        snapshots={name: dict(section) for name, section in guest.snapshots.items()},
        row=None,
    )


def rejoin(world: World, name: str) -> None:
    """Restore the links of an isolated node."""
    if name not in world.isolated_at:
        return
    theirs: dict[int, Guest] = world.copies.pop(name)["guests"]
    del world.isolated_at[name]
    for guest in [guest for guest in theirs.values() if guest.node == name]:
        world.left_running.pop((name, guest.kind, guest.vmid), None)
        known = world.guests.get(guest.vmid)
        if known is not None and (known.node, known.kind) == (name, guest.kind):
            guest.config, guest.pending, guest.deletes = known.config, known.pending, known.deletes
            guest.snapshots, guest.version = known.snapshots, known.version
            guest.keep()
            guest.row = None
            world.guests[guest.vmid] = guest
        else:
            world.leave_running(guest)
    for guest in world.guests.values():
        if guest.node == name:
            world.changed(guest)
