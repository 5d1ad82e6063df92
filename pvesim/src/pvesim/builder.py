"""Build the simulated cluster from its description."""

import functools
import random
from dataclasses import replace

from pvesim.cluster_spec import GIB, ClusterSpec, GuestSpec, SpecError, StorageSpec, VolumeSpec
from pvesim.core.access import AclEntry, Token, User
from pvesim.core.engine import World
from pvesim.core.ha_state import Service
from pvesim.core.pbs_state import BackupServer
from pvesim.core.software import Os, Software
from pvesim.core.state import Guest, Kind, Node, Pool, Replication, Storage, Volume
from pvesim.guests import drives, from_file, power, setup, stacked, status, units
from pvesim.ha import crm as ha_crm
from pvesim.ha import requests as ha_requests
from pvesim.lxc import options as lxc_options
from pvesim.lxc import pending as lxc_pending
from pvesim.messages import ApiError
from pvesim.qemu import cloud_init
from pvesim.qemu import disks as qemu_disks
from pvesim.qemu import options as qemu_options
from pvesim.replication import copies
from pvesim.replication import run as replication_run
from pvesim.shell import packages
from pvesim.storage import volumes

_BOOTED_BEFORE_S = 86_400.0
"""The nodes have been up for a day when the simulation begins."""

_WINDOWS = {
    "id": "mswindows",
    "name": "Microsoft Windows",
    "pretty-name": "Windows Server 2019 Standard",
    "version": "Microsoft Windows Server 2019",
    "version-id": "2019",
}
"""What the agent of a VM with a Windows ``ostype`` reports."""

_NOT_IN_WINDOWS = frozenset({"sh", "bash", "apt-get", "systemctl", "chpasswd"})


def build(spec: ClusterSpec, *, seed: int, now: float) -> World:
    """Return the cluster that ``spec`` describes, at ``now`` (epoch seconds)."""
    world = World(spec=spec, random=random.Random(seed), now=now, started_at=now)  # noqa: S311
    world.ha.begin = functools.partial(ha_crm.begin, world)
    world.on_boot = cloud_init.boot
    _add_nodes(world)
    for storage in spec.storages:
        world.storages[storage.name] = Storage(
            name=storage.name,
            type=storage.type,
            content=list(storage.content),
            total_bytes=int(storage.total_gib * GIB),
            shared=storage.shared or storage.type == "pbs",
            nodes=list(storage.nodes),
            options=_storage_options(storage),
            server=BackupServer(
                read_only=storage.read_only,
                syncs_from=storage.syncs_from,
                prune_job=storage.prune_job,
            ),
            may_prune=storage.may_prune,
            verifies_new=storage.verifies_new,
            list_s_per_backup=storage.list_s_per_backup,
        )
    for volume in spec.volumes:
        _add_volume(world, volume)
    for poolid in spec.pools:
        world.pools[poolid] = Pool(poolid=poolid)
    _add_access(world)
    for guest in spec.guests:
        _add_guest(world, guest)
    for job_id, job in spec.backup_jobs.items():
        world.jobs[job_id] = {"enabled": "1", **job}
    see = functools.partial(status.see, world)
    for index, name in enumerate(world.nodes):
        world.pushed_at[name] = now
        offset = spec.timing.push_s * (index + 1) / (len(world.nodes) + 1)
        world.schedule(offset, functools.partial(world.push, name, see))
    return world


def _storage_options(spec: StorageSpec) -> dict[str, str]:
    """Return the options. A described ZFS pool is thin, unless it has ``sparse: 0``."""
    options = dict(spec.options)
    if spec.type == "zfspool" and options.setdefault("sparse", "1") == "0":
        del options["sparse"]
    return options


def _add_nodes(world: World) -> None:
    for index, node in enumerate(world.spec.nodes):
        world.nodes[node.name] = Node(
            name=node.name,
            node_id=index + 1,
            cores=node.cores,
            memory_bytes=int(node.memory_gib * GIB),
            version=node.version,
            timezone=node.timezone,
            ip=node.ip or f"192.0.2.{index + 11}",
            boot_at=world.now - _BOOTED_BEFORE_S,
            bridges=list(node.bridges),
            vlan_aware=frozenset(node.vlan_aware),
            isolated=frozenset(node.isolated),
        )


def _add_volume(world: World, spec: VolumeSpec) -> None:
    storage = world.storages[spec.volid.partition(":")[0]]
    nodes = [""] if storage.shared else list(spec.nodes) or list(world.nodes)
    kind = spec.volid.partition(":")[2].partition("/")[0]
    size = int(spec.size_gib * GIB)
    name = spec.volid.rpartition("/")[2]
    format_ = {"iso": "iso", "snippets": "snippet"}.get(kind, name.rpartition(".")[2])
    if kind == "vztmpl":
        format_ = "tzst" if name.endswith("zst") else "tgz"
    for node in nodes:
        volumes.add(
            world,
            Volume(
                volid=spec.volid,
                node=node,
                size_bytes=size,
                used_bytes=min(size, 2 * GIB),
                format=format_,
                content=kind,
                ctime=world.stamp() - 86_400,
                software=Software(os=Os(spec.os)),
                notes=spec.notes,
            ),
        )


def _add_access(world: World) -> None:
    access = world.access
    for role, privileges in world.spec.roles.items():
        access.custom_roles[role] = frozenset(privileges)
    for user in world.spec.users:
        access.users[user.userid] = User(
            userid=user.userid,
            password=user.password,
            tokens={
                name: Token(secret=secret, privsep=name in user.privsep)
                for name, secret in user.tokens.items()
            },
        )
    access.users.setdefault("root@pam", User(userid="root@pam"))
    for entry in world.spec.acl:
        kind = "token" if "!" in entry.who else "user"
        access.acl.append(
            AclEntry(
                path=entry.path,
                kind=kind,
                who=entry.who,
                role=entry.role,
                propagate=entry.propagate,
            )
        )


def _add_guest(world: World, spec: GuestSpec) -> None:
    if spec.text and spec.config:
        raise SpecError(f"guest {spec.vmid}: write either config or text")
    kind = Kind.LXC if "\nrootfs:" in f"\n{spec.text}" else Kind(spec.kind)
    guest = Guest(vmid=spec.vmid, kind=kind, node=spec.node, config={})
    world.guests[spec.vmid] = guest
    guest.reports = dict(spec.reports)
    config = dict(spec.config)
    is_template = config.pop("template", "0") == "1"
    if spec.text:
        from_file.load(world, guest, spec.text)
    elif kind is Kind.QEMU:
        _configure_vm(world, guest, config)
    else:
        _configure_ct(world, guest, config)
    _install(world, guest, spec)
    for name, age_days in spec.snapshots.items():
        _add_snapshot(world, guest, name, age_days)
    if is_template:
        _make_base(world, guest)
    if spec.running:
        guest.run = power.process(
            world, guest, started_at=world.now - 3_600, booted_at=world.now - 3_500
        )
        guest.run.addresses = power.installed(world, guest).addresses
    if spec.ha:
        _add_to_ha(world, guest)
    if spec.pool:
        world.pools[spec.pool].guests.add(spec.vmid)
        world.access.vm_pool[spec.vmid] = spec.pool
    _replicate(world, guest, spec)
    world.vmlist_version += 1
    guest.version = world.vmlist_version
    guest.keep()
    guest.seen = status.see(world, guest)


def _add_snapshot(world: World, guest: Guest, name: str, age_days: float) -> None:
    taken_at = world.stamp() - round(age_days * 86_400)
    guest.snapshots[name] = {**guest.config, "snaptime": str(taken_at), "description": ""}
    guest.config["parent"] = name
    for key, value in guest.config.items():
        if not (drives.is_drive(key) or drives.is_mount(key)) or drives.is_cdrom(value):
            continue
        volume = volumes.find(world, drives.parse(value).get("file", ""), guest.node)
        if volume is not None:
            volume.snapshots[name] = volume.software


def _add_to_ha(world: World, guest: Guest) -> None:
    sid = f"{'vm' if guest.kind is Kind.QEMU else 'ct'}:{guest.vmid}"
    state = "started" if guest.is_running else "stopped"
    world.ha.services[sid] = Service(sid=sid, node=guest.node, options={"state": state})
    ha_requests.ensure_ticking(world)


def _replicate(world: World, guest: Guest, spec: GuestSpec) -> None:
    for number, target in enumerate(spec.replicated_to):
        if target not in world.nodes.keys() - {guest.node}:
            raise SpecError(f"guest {guest.vmid}: replicated_to: '{target}' is not another node")
        try:
            copied = copies.replicatable(world, guest)
        except ApiError as error:
            raise SpecError(f"guest {guest.vmid}: replicated_to: {error}") from None
        if not copied:
            raise SpecError(f"guest {guest.vmid}: replicated_to needs a disk on ZFS")
        options = {"target": target, "source": guest.node}
        replication_run.begin(world, Replication(id=f"{guest.vmid}-{number}", options=options))


def _configure_vm(world: World, guest: Guest, config: dict[str, str]) -> None:
    created = qemu_disks.Created()
    qemu_disks.create(world, guest.node, guest.vmid, config, created)
    config.update(created.values)
    for key in drives.numbered(config, "net"):
        config[key] = qemu_options.print_net(world, config[key])
    if "boot" not in config:
        order = drives.boot_order(config)
        config["boot"] = f"order={';'.join(order)}" if order else " "
    config.setdefault("smbios1", f"uuid={qemu_options.new_uuid(world)}")
    config.setdefault("vmgenid", qemu_options.new_uuid(world))
    config.setdefault("meta", f"creation-qemu=10.0.13,ctime={world.stamp() - 86_400}")
    guest.config = config


def _configure_ct(world: World, guest: Guest, config: dict[str, str]) -> None:
    for key in [name for name in config if drives.is_mount(name)]:
        config[key] = lxc_pending.create_mount(world, guest, config[key])
    for key in drives.numbered(config, "net"):
        config[key] = lxc_options.print_net(world, config[key])
    guest.config = config


def _install(world: World, guest: Guest, spec: GuestSpec) -> None:
    key = "rootfs" if guest.kind is Kind.LXC else drives.boot_disk(guest.config)
    if key is None or key not in guest.config:
        return
    volid = drives.parse(guest.config[key]).get("file", "")
    volume = volumes.find(world, volid, guest.node)
    if volume is not None:
        is_template = spec.config.get("template") == "1" or guest.is_template
        volume.software = setup.first(_software(spec), guest, is_template=is_template)
        volume.snapshots = dict.fromkeys(volume.snapshots, volume.software)
        used = min(volume.size_bytes, int(spec.used_gib * GIB))
        volumes.take(world, volume, max(0, used - volume.used_bytes))


def _software(spec: GuestSpec) -> Software:
    software = Software(os=Os(spec.os), has_ssh=spec.ssh)
    if spec.config.get("ostype", "").startswith("w"):
        software = replace(software, release=_WINDOWS, missing=_NOT_IN_WINDOWS)
    if spec.address:
        software = replace(software, addresses={"eth0": spec.address})
    try:
        software = replace(software, stacks=stacked.checked(spec.stacks))
    except ValueError as error:
        raise SpecError(f"guest {spec.vmid}: stacks: {error}") from None
    if spec.updates:
        software = replace(software, files={packages.UPDATES: " ".join(spec.updates).encode()})
    if not spec.services:
        return software
    try:
        found = [units.described(name, ports) for name, ports in spec.services.items()]
    except ValueError as error:
        raise SpecError(f"guest {spec.vmid}: services: {error}") from None
    return replace(software, units=tuple(found))


def _make_base(world: World, guest: Guest) -> None:
    for key, value in list(guest.config.items()):
        if not (drives.is_drive(key) or drives.is_mount(key)) or drives.is_cdrom(value):
            continue
        drive = drives.parse(value)
        volume = volumes.find(world, drive.get("file", ""), guest.node)
        if volume is not None:
            volumes.make_base(world, volume)
            drive["file"] = volume.volid
            guest.config[key] = drives.show(drive)
    guest.config["template"] = "1"
