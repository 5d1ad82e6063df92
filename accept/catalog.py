"""List the checks, and choose where each one runs."""

from collections.abc import Callable
from dataclasses import dataclass, field

from accept.checks import accidents, backups, edits, guests, health, images, moves, nodes
from accept.ground import Kind
from accept.site import FILE_STORAGES, Site
from accept.survey import Cluster

_SNAPSHOTS = frozenset({"lvmthin", "zfspool", "rbd", "btrfs", "zfs"})
_DISK_MOVES = frozenset({"dir", "nfs", "cifs", "btrfs", "lvm", "lvmthin", "zfspool", "rbd"})


@dataclass(frozen=True)
class Check:
    """A check. Neighbours with the same ``site`` share their guests, until one of them fails."""

    run: Callable[[Site], None]
    site: str
    minutes: int
    needs: str = ""
    """Keys of `_lacks`."""
    on_each_storage: bool = True
    has_vm: bool = True

    @property
    def name(self) -> str:
        """Return the name for `--only` and for the result."""
        return self.run.__name__.replace("_", "-")

    @property
    def boots_image(self) -> bool:
        """Return whether the check boots a real cloud image."""
        return self.run.__module__ == images.__name__

    @property
    def kinds(self) -> list[Kind]:
        """Return the kinds of guest that the check uses."""
        if self.boots_image:
            return [Kind.VM]
        return list(Kind) if self.has_vm else [Kind.CONTAINER]


CHECKS = (
    Check(guests.create, "basic", 1),
    Check(guests.vlan, "basic", 0, "vlan", on_each_storage=False),
    Check(guests.change, "basic", 0, on_each_storage=False),
    Check(guests.drift, "basic", 1, on_each_storage=False),
    Check(guests.reboot, "basic", 1, on_each_storage=False),
    Check(guests.growth, "basic", 0),
    Check(moves.migration, "basic", 2, "two-nodes"),
    Check(guests.replacement, "basic", 2, "disk-moves"),
    Check(edits.list_edit, "lists", 1, on_each_storage=False, has_vm=False),
    Check(edits.revert, "edits", 3, on_each_storage=False),
    Check(edits.crash, "edits", 3, on_each_storage=False),
    Check(edits.keep, "keep", 3, on_each_storage=False),
    Check(guests.clone, "clone", 1, "templates"),
    Check(guests.adoption, "adoption", 2, on_each_storage=False),
    Check(health.snapshot, "health", 1, "snapshots"),
    Check(health.rollback, "health", 3, "snapshots address"),
    Check(health.healing, "healing", 8, "address", on_each_storage=False),
    Check(backups.backup, "backups", 2, "backups"),
    Check(backups.scheduled_backup, "backups", 3, "backups no-jobs", on_each_storage=False),
    Check(backups.backup_job, "backups", 3, "backups jobs", on_each_storage=False),
    Check(backups.foreign_job, "backups", 5, "backups jobs prune", on_each_storage=False),
    Check(backups.restore, "restores", 3, "backups deleted"),
    Check(backups.swap, "restores", 2, "backups"),
    Check(backups.adopted_swap, "adopted-swap", 6, "backups jobs", on_each_storage=False),
    Check(backups.restore_test, "copies", 4, "backups address test-bridge", on_each_storage=False),
    Check(moves.replication, "replication", 5, "zfs two-nodes replication-jobs"),
    Check(accidents.killed_daemon, "accidents", 2, on_each_storage=False),
    Check(accidents.lost_journal, "accidents", 1, on_each_storage=False),
    Check(accidents.lost_site, "accidents", 17, "backups deleted", on_each_storage=False),
    Check(images.image_url, "image", 5, on_each_storage=False),
    Check(images.user_data, "image", 0, on_each_storage=False),
    Check(images.template, "template", 8, on_each_storage=False),
    Check(images.renewal, "template", 9, "disk-moves", on_each_storage=False),
    Check(nodes.firewall, "firewall", 3, "disturb address firewall", on_each_storage=False),
    Check(nodes.drain, "nodes", 3, "disturb two-nodes", on_each_storage=False),
    Check(nodes.maintain, "nodes", 8, "disturb three-votes", on_each_storage=False),
    Check(nodes.ha, "nodes", 4, "disturb three-votes survives"),
    Check(nodes.power_cut, "nodes", 10, "disturb power three-votes survives"),
)


def _lacks(cluster: Cluster, storage: str, kind: Kind) -> dict[str, str]:
    """Return the reason for each need that is not met. The result shows it, so it has no names."""
    options, row = cluster.options, cluster.storage(storage)
    others, is_zfs = len(cluster.others(storage)), row["type"] == "zfspool"
    snapshots = _SNAPSHOTS | FILE_STORAGES if kind is Kind.VM else _SNAPSHOTS
    content = "images" if kind is Kind.VM else "rootdir"
    needs = {
        "content": (content in row["content"], f"the storage lacks the content type {content}"),
        "vlan": (options.vlan, "no --vlan is named"),
        "address": (options.address, "qlop's own checks of guests need --address"),
        "backups": (options.backup_storage, "no --backup-storage is named"),
        "prune": (not options.backups_stay, "with --backups-stay, no job can delete backups"),
        "test-bridge": (options.test_bridge, "no --test-bridge is named"),
        "deleted": (options.restore_deleted, "it needs --restore-deleted"),
        "no-jobs": (
            not cluster.may_manage_jobs,
            "qlop makes the backups itself only with a token without --jobs",
        ),
        "jobs": (options.jobs, "it needs --jobs"),
        "replication-jobs": (
            options.jobs or not cluster.version.startswith("8."),
            "on PVE 8 it needs --jobs",
        ),
        "disturb": (options.disturb_nodes, "it needs --disturb-nodes"),
        "power": (options.power_off, "it needs --power-off and --power-on"),
        "firewall": (cluster.has_firewall, "the firewall of the datacenter is off"),
        "two-nodes": (others, "no second node has the storage and the bridge"),
        "three-votes": (
            others and (len(cluster.nodes) > 2 or cluster.has_qdevice),
            "it needs two nodes with the storage and the bridge, and a third node or a QDevice",
        ),
        "snapshots": (
            row["type"] in snapshots,
            "the storage has no snapshots for this type of guest",
        ),
        "disk-moves": (
            row["type"] in _DISK_MOVES,
            "the storage can't give a disk to another guest",
        ),
        "templates": (
            kind is Kind.VM or row["type"] != "lvm",
            "the storage has no templates of containers",
        ),
        "zfs": (is_zfs, "the storage is not local ZFS"),
        "survives": (is_zfs or row.get("shared"), "the storage is neither shared nor local ZFS"),
    }
    return {name: "" if is_met else reason for name, (is_met, reason) in needs.items()}


@dataclass
class Trial:
    """A check on one storage, with its result for each kind of guest."""

    check: Check
    storage: str
    results: dict[Kind, tuple[str, str]] = field(default_factory=dict)
    """A verdict and its reason."""
    seconds: int = 0

    @property
    def due(self) -> list[Kind]:
        """Return the kinds for which the check has yet to run."""
        return [kind for kind, (verdict, _) in self.results.items() if verdict == NOT_RUN]


PASSED, FAILED, NOT_POSSIBLE, LEFT_OUT, NOT_RUN = (
    "passed",
    "FAILED",
    "not possible here",
    "left out",
    "not run",
)


def trials(cluster: Cluster) -> list[Trial]:
    """Return all checks in their order. One that needs no special storage takes the first that fits."""
    options = cluster.options
    found = {(name, one): Trial(one, name) for name in options.storages for one in CHECKS}
    for check in CHECKS:
        for kind in check.kinds:
            results = {name: _outlook(cluster, check, name, kind) for name in options.storages}
            best = min(results, key=lambda name: results[name][0] != NOT_RUN)
            storages = list(results) if check.on_each_storage else [best]
            for name in storages:
                found[name, check].results[kind] = results[name]
    return [one for one in found.values() if one.results]


def _outlook(cluster: Cluster, check: Check, storage: str, kind: Kind) -> tuple[str, str]:
    if cluster.options.only and check.name not in cluster.options.only:
        return LEFT_OUT, "--only names other checks"
    if cluster.options.guest_type not in {None, kind}:
        return LEFT_OUT, "--guest-type names the other type of guest"
    if check.boots_image and cluster.options.skip_images:
        return LEFT_OUT, "with --skip-images, no real image boots"
    lacks = _lacks(cluster, storage, kind)
    for need in (*check.needs.split(), "content"):
        if lacks[need]:
            return NOT_POSSIBLE, lacks[need]
    return NOT_RUN, "the run has ended early"
