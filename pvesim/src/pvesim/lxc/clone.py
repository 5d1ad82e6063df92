"""Clone containers: full copies and linked clones, to the same node or another one."""

import re

from pvesim.core import policies, task_workers
from pvesim.core.call import Call, Handlers, check_lock, write
from pvesim.core.engine import World
from pvesim.core.state import Guest, Kind, Task, Volume, Worker
from pvesim.guests import drives, firewall_file
from pvesim.lxc import create as lxc_create
from pvesim.lxc import options as lxc_options
from pvesim.messages import ApiError, TaskError
from pvesim.outside import Json
from pvesim.qemu import clone as qemu_clone
from pvesim.qemu import options as qemu_options
from pvesim.storage import volumes


def clone(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/lxc/{vmid}/clone``."""
    world = call.world
    newid = int(call.params["newid"])
    target = call.text("target")
    if target in {call.node, "localhost"}:
        target = ""
    if target and target not in world.nodes:
        raise ApiError(f"no such cluster node '{target}'")
    qemu_clone.check_rights(call, newid)
    world.need_quorum()
    call.enter()
    guest = call.guest()
    policies.check_vmid(world, newid)
    if newid in world.guests:
        taken = world.guests[newid]
        name = "VM" if taken.kind is Kind.QEMU else "CT"
        raise ApiError(f"{name} {newid} already exists on node '{taken.node}'")
    check_lock(guest)
    section, full = _clone_source(call, guest)
    if target and not _is_shared(call, section):
        raise ApiError(f"can't clone CT to node '{target}' (CT uses local storage)")
    if (storage := call.get("storage")) is not None:
        lxc_create.check_rootdir(call, storage)
    copy = Guest(vmid=newid, kind=Kind.LXC, node=call.node, config={"lock": "create"})
    world.guests[newid] = copy
    write(world, copy)
    firewall_file.clone(world, call.vmid, newid)
    config = dict(section)
    return call.fork_marked(
        "vzclone", lambda task: _clone(call, task, config, copy, target, full=full)
    )


def _clone_source(call: Call, guest: Guest) -> tuple[dict[str, str], bool]:
    snapname = call.get("snapname")
    if snapname is not None and snapname not in guest.snapshots:
        raise ApiError(f"snapshot '{snapname}' does not exist")
    section = guest.snapshots[snapname] if snapname else guest.config
    full = call.flag("full") if "full" in call.params else not guest.is_template
    if not full and "storage" in call.params:
        raise ApiError("parameter 'storage' not allowed for linked clones")
    for key, value in section.items():
        if not drives.is_mount(key):
            continue
        volid = drives.parse(value).get("file", "")
        if volid.startswith("/"):
            type_ = "device" if volid.startswith("/dev/") else "bind"
            raise ApiError(f"unable to clone mountpoint '{key}' (type {type_})")
        volume = volumes.find(call.world, volid, call.node)
        if full and guest.is_running and not snapname:
            raise ApiError("Full clone of a running container is only possible from a snapshot")
        if not full and (volume is None or not _can_link(call.world, volume)):
            raise ApiError(f"Linked clone feature for '{volid}' is not available")
        call.demand(
            f"/storage/{call.text('storage', volid.partition(':')[0])}",
            "Datastore.AllocateSpace",
        )
    return section, full


def _can_link(world: World, volume: Volume) -> bool:
    """Return whether a container can have a linked clone. It can't use qcow2 files."""
    storage = world.storages[volume.storage]
    return volumes.can_link(world, volume) and (storage.type == "btrfs" or not storage.has_files)


def _is_shared(call: Call, section: dict[str, str]) -> bool:
    names = [
        drives.parse(value).get("file", "").partition(":")[0]
        for key, value in section.items()
        if drives.is_mount(key)
    ]
    return all(call.world.storages[name].shared for name in names if name in call.world.storages)


def _own_config(world: World, section: dict[str, str]) -> dict[str, str]:
    """Return the configuration of a clone, with new MAC addresses."""
    config: dict[str, str] = {}
    for key, value in sorted(section.items()):
        if key in {"parent", "snaptime", "lock", "template"} or key.startswith("unused"):
            continue
        config[key] = value
        if re.fullmatch(r"net\d+", key):
            net = drives.parse(value, "name")
            net["hwaddr"] = qemu_options.new_mac(world)
            config[key] = lxc_options.print_net(world, drives.show(net, "none"))
    return config


def _clone(
    call: Call, task: Task, section: dict[str, str], copy: Guest, target: str, *, full: bool
) -> Worker:
    world, timing = call.world, call.world.spec.timing
    made: list[Volume] = []
    try:
        call.guest()
        task_workers.need_guest(world, task, copy)
        config = _own_config(world, section)
        for key in [key for key in config if drives.is_mount(key)]:
            mount = drives.parse(config[key])
            source = volumes.need(world, mount["file"], call.node)
            volume = _copy(call, task, key, source, copy, full=full)
            made.append(volume)
            yield timing.allocate_s
            if full:
                yield timing.copy_s_per_gib * source.used_bytes / 1024**3
                volumes.fill_copy(world, source, volume)
            call.guest()
            mount["file"] = volume.volid
            config[key] = drives.show(mount)
    except (ApiError, TaskError) as error:
        for volume in made:
            volumes.drop(world, volume)
        world.forget(copy)
        firewall_file.remove(world, copy.vmid)
        raise TaskError(f"clone failed: {error}") from error
    if hostname := call.get("hostname"):
        config["hostname"] = hostname
    qemu_clone.write_clone(call, copy, config, target)


def _copy(call: Call, task: Task, key: str, source: Volume, copy: Guest, *, full: bool) -> Volume:
    world = call.world
    if not full:
        task.say(f"create linked clone of mountpoint {key} ({source.volid})")
        return volumes.link(world, source, call.node, copy.vmid)
    task.say(f"create full clone of mountpoint {key} ({source.volid})")
    storage = volumes.on_node(world, call.text("storage", source.storage), call.node)
    volume = volumes.allocate(
        world,
        storage=storage,
        node=call.node,
        vmid=copy.vmid,
        size=source.size_bytes,
        format_=source.format if storage.has_files else "",
        content="rootdir",
    )
    task.say(volumes.format_line(storage, volume))
    return volume


HANDLERS: Handlers = {"POST /nodes/{node}/lxc/{vmid}/clone": clone}
