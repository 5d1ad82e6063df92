"""Draw an untidy site from the inherited one. Its node pve3 is going to die."""

import random
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from pvesim.cluster_spec import ClusterSpec, GuestSpec
from tests.inherited.site import part

VICTIM = "pve3"
SURVIVORS = ("pve1", "pve2")
USER = "budi@pve"
LOCAL_ISO = "local:iso/debian-11.6.0-amd64-netinst.iso,media=cdrom"


@dataclass(kw_only=True)
class Layout:
    """A site, and what its team has done to it."""

    spec: ClusterSpec
    by_root: list[str] = field(default_factory=list)
    """Commands that root has run after the first replication, and before the backups."""
    unmanaged: list[str] = field(default_factory=list)
    shut_down: list[str] = field(default_factory=list)
    """The guests that a colleague shuts down while qlop runs."""
    is_watched: bool = False
    away_s: float = 0
    """For so long, the node stays dead after the recovery, and the daemon is stopped."""


def name_of(guest: GuestSpec) -> str:
    return guest.config.get("name") or guest.config["hostname"]


def draw(seed: int, number: int) -> Layout:
    """Return a site. It does not depend on the sites with other numbers."""
    chance = random.Random(f"{seed}/{number}")
    names = [name_of(guest) for guest in part().guests if "template" not in guest.config]
    spec = part(*chance.sample(names, chance.randint(3, 6)))
    layout = Layout(spec=spec, is_watched=chance.random() < 0.12)
    layout.away_s = chance.choice([0, 0, 86400])
    neighbors = chance.sample(spec.guests, chance.randint(0, (len(spec.guests) - 1) // 2))
    guests = []
    for guest in spec.guests:
        node = chance.choice(SURVIVORS) if guest in neighbors else VICTIM
        guests.append(_untidy(guest, node, layout, chance))
    if len(layout.unmanaged) == len(guests):
        layout.unmanaged.pop()
    layout.spec = replace(spec, guests=tuple(guests), pools=("clinic",))
    if chance.random() < 0.4:
        layout.spec = _with_little_memory(layout.spec, chance)
    return layout


def _with_little_memory(spec: ClusterSpec, chance: random.Random) -> ClusterSpec:
    nodes = []
    for node in spec.nodes:
        own = [guest for guest in spec.guests if guest.node == node.name]
        assigned_gib = sum(int(guest.config["memory"]) for guest in own) / 1024
        nodes.append(replace(node, memory_gib=assigned_gib + chance.choice([3, 4, 6, 8])))
    return replace(spec, nodes=tuple(nodes))


@dataclass
class _Draft:
    """A guest while it is drawn."""

    guest: GuestSpec
    config: dict[str, str]
    layout: Layout
    chance: random.Random

    @property
    def is_vm(self) -> bool:
        return self.guest.kind == "qemu"

    def storages(self) -> list[str]:
        """Return the storage of each disk, the system's first."""
        return [self.config[slot].partition(":")[0] for slot in self.slots()]

    def slots(self) -> list[str]:
        slots = ["scsi0", "rootfs", "scsi1", "mp0", "efidisk0"]
        if self.config.get("ide2", "").endswith(":cloudinit"):
            slots.append("ide2")
        return [slot for slot in slots if slot in self.config]

    def put(self, slot: str, storage: str, options: str) -> None:
        options = options.replace(",format=qcow2", "")
        if storage == "nas" and options != "cloudinit":
            options += ",format=qcow2"
        self.config[slot] = f"{storage}:{options}"

    def any_storage(self) -> str:
        allowed = ["local-lvm", "tank", "tank"]
        if self.is_vm:
            allowed.append("nas")
        return self.chance.choice(allowed)


def _untidy(guest: GuestSpec, node: str, layout: Layout, chance: random.Random) -> GuestSpec:
    bare = replace(guest, node=node, replicated_to=(), ha=False, updates=())
    draft = _Draft(bare, dict(guest.config), layout, chance)
    for share, habit in _HABITS:
        if chance.random() < share:
            habit(draft)
    if node != VICTIM and draft.config.get("ide2") == LOCAL_ISO:
        del draft.config["ide2"]  # Only the victim has this file.
    return replace(draft.guest, config=draft.config)


def _other_storage(draft: _Draft) -> None:
    storage = draft.any_storage()
    for slot in draft.slots():
        draft.put(slot, storage, draft.config[slot].partition(":")[2])


def _data_disk(draft: _Draft) -> None:
    storage = draft.chance.choice([draft.storages()[0], draft.any_storage()])
    options = f"{draft.chance.choice([20, 20, 800])},backup={draft.chance.choice([0, 1, 1])}"
    if draft.is_vm:
        draft.put("scsi1", storage, options)
    else:
        draft.put("mp0", storage, f"{options},mp=/srv")


def _cloud_init(draft: _Draft) -> None:
    if draft.config["ostype"] == "l26" and "ide2" not in draft.config:
        draft.put("ide2", draft.storages()[0], "cloudinit")


def _forgotten_cd(draft: _Draft) -> None:
    if draft.is_vm:
        draft.config.setdefault("ide2", LOCAL_ISO)


def _privileged(draft: _Draft) -> None:
    draft.config.pop("unprivileged", None)


def _snapshot(draft: _Draft) -> None:
    draft.guest = replace(draft.guest, snapshots={"before-update": 30})


def _unused_disk(draft: _Draft) -> None:
    guest = draft.guest
    if draft.is_vm and not guest.snapshots and "protection" not in guest.config:
        draft.put("scsi5", draft.storages()[0], "8")
        path = f"/nodes/{guest.node}/qemu/{guest.vmid}/config"
        draft.layout.by_root.append(f"pvesh set {path} --delete scsi5")


def _replicas(draft: _Draft) -> None:
    guest, chance = draft.guest, draft.chance
    if draft.storages()[0] != "tank":
        return
    for slot, storage in zip(draft.slots(), draft.storages(), strict=True):
        is_left_out = slot in {"scsi1", "mp0"} and chance.random() < 0.3
        if storage == "local-lvm" or is_left_out:
            draft.config[slot] += ",replicate=0"
    others = [node for node in (*SURVIVORS, VICTIM) if node != guest.node]
    targets = chance.sample(others, chance.choice([1, 1, 2]))
    draft.guest = replace(guest, replicated_to=tuple(targets))
    if chance.random() < 0.25:  # This replica is older than the backup.
        job = f"/cluster/replication/{guest.vmid}-0"
        draft.layout.by_root.append(f"pvesh set {job} --schedule sat")


def _ha(draft: _Draft) -> None:
    guest = draft.guest = replace(draft.guest, ha=True)
    if guest.replicated_to and draft.chance.random() < 0.6:
        resource = f"{'vm' if draft.is_vm else 'ct'}:{guest.vmid}"
        draft.layout.by_root.append(
            f"pvesh create /cluster/ha/rules --rule near-{guest.vmid} --type node-affinity"
            f" --resources {resource} --nodes {guest.node},{','.join(guest.replicated_to)} --strict 1"
        )


def _permission(draft: _Draft) -> None:
    path = f"/vms/{draft.guest.vmid}"
    draft.layout.by_root.append(f"pveum acl modify {path} --users {USER} --roles PVEVMUser")


def _pool(draft: _Draft) -> None:
    draft.guest = replace(draft.guest, pool="clinic")


def _unmanaged(draft: _Draft) -> None:
    draft.layout.unmanaged.append(name_of(draft.guest))


def _shut_down(draft: _Draft) -> None:
    if draft.guest.running and (draft.guest.node != VICTIM or draft.chance.random() < 0.2):
        draft.layout.shut_down.append(name_of(draft.guest))


_HABITS: tuple[tuple[float, Callable[[_Draft], None]], ...] = (
    (0.6, _other_storage),
    (0.3, _data_disk),
    (0.15, _cloud_init),
    (0.2, _forgotten_cd),
    (0.15, _privileged),
    (0.1, _snapshot),
    (0.15, _unused_disk),
    (0.75, _replicas),
    (0.22, _ha),
    (0.3, _permission),
    (0.2, _pool),
    (0.2, _unmanaged),
    (0.4, _shut_down),
)
"""What teams do, each with the share of guests to which it is applied, if it fits them."""
