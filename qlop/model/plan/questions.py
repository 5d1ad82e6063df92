"""Describe which data the planner needs in addition to a normal observation."""

from dataclasses import fields, replace
from operator import attrgetter

from qlop.model.archives.archives import PruneRequest
from qlop.model.features.balancer import BalancerQuestion
from qlop.model.features.firewall import FirewallQuestion
from qlop.model.guest.guest import FileLocation, GuestPlace
from qlop.model.guest.guest_run import RunPlace
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.observed.migration import MigrationQuestion
from qlop.model.observed.move_facts import MoveQuestion
from qlop.model.observed.vmid_uses import VolumePlace
from qlop.model.subject import OBJECT_KINDS, SubjectKind
from qlop.model.value_class import value_class


@value_class
class Questions:
    """Data to read before the plan is carried out. The cycle reads it and plans again.

    A field is a set, a flag or a name. It asks for nothing if it is empty.
    """

    missing: frozenset[VmId] = frozenset()
    """Vanished guests: read the list of their backups."""
    deleted: frozenset[VmId] = frozenset()
    """Vanished guests, and VMs in their first boot: read their tasks from the lists of the nodes."""
    last_runs: frozenset[GuestPlace] = frozenset()
    """Read until when these stopped guests have run, because qlop went back in time."""
    reused_vmids: bool = False
    """For the status of backups: read which VMIDs were reused, and open the newest backups."""
    vmid_uses: bool = False
    """Read which VMIDs are in use on storages and in backup jobs, to create a guest."""
    vmids: frozenset[VmId] = frozenset()
    """With ``vmid_uses``: the VMIDs to look for on storages that are too slow to list."""
    past_of: str = ""
    """The user whose tasks are read from the task lists of the nodes."""
    archived: bool = False
    """Read which managed guests exist only in backups."""
    site: bool = False
    """Read the bridges and pools, to create, move or connect a guest."""
    files: frozenset[str] = frozenset()
    """Check that these files exist, to create guests from them (volume ids)."""
    backup_contents: frozenset[str] = frozenset()
    """Read the configurations of the guests in these backups (volume ids), to restore them."""
    configurations: frozenset[VmId] = frozenset()
    """Read the configurations of these unmanaged guests again, to create a guest. One of them
    could be that guest, and PVE's task list does not show every change of a configuration."""
    addresses: frozenset[VmId] = frozenset()
    """Ask these guests for their addresses soon, because another guest gets a new one."""
    snapshots_of: frozenset[ServiceName] = frozenset()
    """Read the snapshots of these services, because proposed manifests need them."""
    firewalls: frozenset[FirewallQuestion] = frozenset()
    """Read the firewall rules of these services."""
    firewalls_of: frozenset[GuestPlace] = frozenset()
    """Read each time whether the firewalls of these guests have changed, for a rollback."""
    objects: frozenset[SubjectKind] = frozenset()
    """Read the objects of the cluster of these kinds."""
    boots: frozenset[RunPlace] = frozenset()
    """Read the boot reports of these VMs of templates, or with user data."""
    images: str = ""
    """Read the disk images, ISO files and archives on this storage."""
    awaits_images: bool = False
    """Read them often, because something waits for a file."""
    guest_files: frozenset[FileLocation] = frozenset()
    """Read these files in guests."""
    guest_runs: frozenset[RunPlace] = frozenset()
    """Read the records of runs in these guests."""
    mounts: frozenset[RunPlace] = frozenset()
    """Read what is mounted in these VMs. Without ``guest_runs``, only the daemon reads it."""
    answering: frozenset[RunPlace] = frozenset()
    """Read each time whether these guests answer, because their way back is to be deleted."""
    guest_systems: frozenset[RunPlace] = frozenset()
    """With ``guest_runs``: read whether these guests have apt, and when they have booted."""
    migrations: frozenset[MigrationQuestion] = frozenset()
    """Read whether PVE can migrate these guests."""
    disk_moves: frozenset[MoveQuestion] = frozenset()
    """Read how PVE can move the disks of these VMs."""
    storage_options: bool = False
    """Read the settings of the storages, because those of one matter and are unknown."""
    load_balancers: frozenset[BalancerQuestion] = frozenset()
    """Read the servers of HAProxy in these guests."""
    node_limits: bool = False
    """Read the equipment of the nodes and the rules of PVE HA, for the check of node failures."""
    ha_rules: bool = False
    """Read the rules of PVE HA each minute, because a hold has commands that change them."""
    balancer: bool = False
    """Read whether the balancer of PVE HA is enabled."""
    archives: bool = False
    """Read the backups of all guests, because manifests declare backups."""
    previews: frozenset[PruneRequest] = frozenset()
    """Read which backups PVE would delete."""
    replication: bool = False
    """Read the replication jobs of all guests."""
    ha_services: bool = False
    """Read each minute whether PVE HA could recover guests: its services, rules and votes."""
    votes: bool = False
    """Read each minute the votes of the nodes and the QDevice, because a node may be rebooted."""
    fresh_offers: bool = False
    """Read the equipment of the nodes each minute, because a failover depends on it."""
    cpus: bool = False
    """With ``site``: read the processors of the nodes."""
    permissions: bool = False
    """Read the permissions on single guests, because a guest gets another VMID."""
    token_rights: bool = False
    """Read the privileges of the API token."""
    mappings: frozenset[str] = frozenset()
    """Read the resource mappings of these kinds."""
    volumes_of: frozenset[VmId] = frozenset()
    """Read the volumes of these VMIDs on all nodes often, because leftovers may be in the way."""
    target_volumes: frozenset[VolumePlace] = frozenset()
    """Read the volumes at these places often, because a guest is to move there."""
    thin_pools: frozenset[NodeName] = frozenset()
    """Read how full the thin pools of these nodes are, because disks may be rolled back."""
    fresh_pools: bool = False
    """Read them in each observation, because a rollback is about to be sent."""

    def joined(self, other: Questions) -> Questions:
        """Return the questions of both."""
        more = {
            name: mine | theirs if mine else theirs
            for name, mine, theirs in zip(_NAMES, _values(self), _values(other), strict=True)
            if theirs and (not mine or (isinstance(mine, frozenset) and not theirs <= mine))
        }
        return replace(self, **more) if more else self

    def is_answered_by(self, other: Questions) -> bool:
        """Return whether ``other`` includes all of these questions."""
        return self is other or all(
            mine <= theirs if isinstance(mine, frozenset) else mine == theirs
            for mine, theirs in zip(_values(self), _values(other), strict=True)
            if mine
        )


_NAMES = tuple(one.name for one in fields(Questions))
_values = attrgetter(*_NAMES)

NONE = Questions()
FIRST = Questions(objects=OBJECT_KINDS)
"""The questions before the first plan. An earlier version of qlop may have left objects."""
