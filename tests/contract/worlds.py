"""Create a cluster in the state that it had at the start of a recording.

What existed before the first call is derived from the first answers that show it. Changes by hand
between the calls are listed in ``ACTS``. Neither defines how the simulator must answer.
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from pvesim.backup import archives
from pvesim.cluster import Cluster
from pvesim.cluster_spec import GIB, ClusterSpec, NodeSpec
from pvesim.core.access import Token, User
from pvesim.core.software import NOTHING
from pvesim.core.state import Guest, Kind, Task, Volume
from pvesim.guests import drives, power, status
from pvesim.storage import volumes
from tests.contract import laboratories
from tests.contract.recordings import Exchange, Note


def cluster_for(entries: list[Exchange | Note]) -> tuple[Cluster, str]:
    """Return the cluster at the start of a recording, and the contacted node."""
    exchanges = [entry for entry in entries if isinstance(entry, Exchange)]
    lab = laboratories.of_calls("".join(exchange.url for exchange in exchanges))
    everything = "".join(f"{exchange.body} {exchange.text}" for exchange in exchanges)
    storages = tuple(
        storage
        for storage in lab.storages
        if len(lab.nodes) > 2 or re.search(rf"\b{storage.name}(:|%3A)", everything)
    )
    spec = ClusterSpec(
        name="lab",
        nodes=tuple(
            NodeSpec(
                name=node,
                cores=2,
                memory_gib=lab.memory_bytes / GIB,
                ip=address,
                version=lab.version,
            )
            for node, address in lab.nodes.items()
        ),
        storages=storages,
        timing=lab.timing,
    )
    cluster = Cluster(spec, seed=7, now=exchanges[0].at - exchanges[0].seconds)
    root = User(userid="root@pam", password="lab")
    for name in lab.tokens:
        root.tokens[name] = Token(secret="TOKEN-SECRET", privsep=False)
    cluster.world.access.users["root@pam"] = root
    for host in cluster.world.nodes.values():
        host.has_kvm = lab.has_kvm
        host.hotplugs_containers = False
    cluster.world.ha.is_manager_up = len(lab.nodes) > 1
    cluster.world.ha.has_watchdog = False  # It was switched off in the laboratory.
    if master := re.search(r'"node":"(\w+)"[^}]*"type":"master"', everything):
        cluster.world.ha.master = master[1]
    _boot_nodes(cluster, exchanges)
    _add_guests(cluster, exchanges)
    _add_volumes(cluster, exchanges)
    _add_tasks(cluster, exchanges)
    return cluster, next(iter(lab.nodes))


def _boot_nodes(cluster: Cluster, exchanges: list[Exchange]) -> None:
    """Let the nodes have booted when the recording says so, else at its beginning."""
    for host in cluster.world.nodes.values():
        host.boot_at = cluster.now
    for exchange in exchanges:
        found = re.search(r"/nodes/(\w+)/status$", exchange.path)
        if exchange.status != 200 or exchange.method != "GET" or found is None:
            continue
        if found[1] in cluster.world.nodes:
            cluster.world.nodes[found[1]].boot_at = exchange.at - exchange.data["uptime"]


def _created(exchange: Exchange) -> int | None:
    """Return the VMID that a call creates, if it creates a guest."""
    if exchange.method != "POST" or exchange.status != 200:
        return None
    values = dict(re.findall(r'"?(vmid|newid)"?[=:]\s*(\d+)', exchange.body or ""))
    if re.search(r"/nodes/\w+/(qemu|lxc)$", exchange.path):
        return int(values.get("vmid", 0)) or None
    if exchange.path.endswith("/clone"):
        return int(values.get("newid", 0)) or None
    return None


def _guest_rows(exchange: Exchange) -> Iterator[tuple[str, Mapping[str, Any]]]:
    if exchange.status != 200 or not isinstance(exchange.data, list):
        return
    for row in exchange.data:
        if not isinstance(row, dict) or "vmid" not in row or "volid" in row:
            continue
        if exchange.path.endswith("/cluster/resources"):
            yield row["type"], row
        elif found := re.search(r"/nodes/(\w+)/(qemu|lxc)$", exchange.path):
            yield found[2], {"node": found[1], **row}


def _add_guests(cluster: Cluster, exchanges: list[Exchange]) -> None:
    gone: set[int] = set()
    for exchange in exchanges:
        if (vmid := _created(exchange)) is not None:
            gone.add(vmid)
        for kind, row in _guest_rows(exchange):
            vmid = int(row["vmid"])
            if vmid not in gone and vmid not in cluster.world.guests:
                _add_guest(cluster, exchanges, kind, vmid, row)
        found = re.search(r"/nodes/(\w+)/(qemu|lxc)/(\d+)/", exchange.path)
        if found is None or exchange.status != 200 or not exchange.data:
            continue
        vmid = int(found[3])
        is_proof = exchange.method == "GET" and exchange.path.endswith(
            ("/config", "/status/current", "/pending", "/snapshot")
        )
        if is_proof and vmid not in gone and vmid not in cluster.world.guests:
            _add_guest(cluster, exchanges, found[2], vmid, {"node": found[1]})


def _add_guest(
    cluster: Cluster, exchanges: list[Exchange], kind: str, vmid: int, row: Mapping[str, Any]
) -> None:
    world = cluster.world
    node = row.get("node", next(iter(world.nodes)))
    config = _first_config(exchanges, kind, vmid)
    if config is None:
        config = _config_from_row(kind, vmid, row)
    _put(cluster, Guest(vmid=vmid, kind=Kind(kind), node=node, config=config))


def _put(cluster: Cluster, guest: Guest) -> None:
    world = cluster.world
    world.guests[guest.vmid] = guest
    for key, value in guest.config.items():
        if drives.is_drive(key) or drives.is_mount(key) or key.startswith("unused"):
            _add_disk(cluster, guest, key, value)
    world.wrote(guest)
    guest.seen = status.see(world, guest)


def _first_config(exchanges: list[Exchange], kind: str, vmid: int) -> dict[str, str] | None:
    wanted = re.compile(rf"/nodes/\w+/{kind}/{vmid}/config$")
    for exchange in exchanges:
        if _created(exchange) == vmid:
            return None
        is_read = exchange.method == "GET" and exchange.status == 200
        if is_read and wanted.search(exchange.path) and isinstance(exchange.data, dict):
            return {key: str(value) for key, value in exchange.data.items() if key != "digest"}
    return None


def _config_from_row(kind: str, vmid: int, row: Mapping[str, Any]) -> dict[str, str]:
    config = _vm_from_row(vmid, row) if kind == "qemu" else _container_from_row(vmid, row)
    config |= {key: row[key] for key in ("tags", "lock") if key in row}
    if row.get("template"):
        config["template"] = "1"
    return config


def _vm_from_row(vmid: int, row: Mapping[str, Any]) -> dict[str, str]:
    config: dict[str, str] = {}
    if row.get("name") not in {None, f"VM {vmid}"}:
        config["name"] = row["name"]
    if row.get("maxmem", 512 * 1024**2) != 512 * 1024**2:
        config["memory"] = str(row["maxmem"] // 1024**2)
    if (count := row.get("cpus", row.get("maxcpu", 1))) != 1:
        config["cores"] = str(count)
    if row.get("maxdisk"):
        size = drives.size_text(row["maxdisk"])
        config["scsi0"] = f"local:{vmid}/vm-{vmid}-disk-0.raw,size={size}"
        config["boot"] = "order=scsi0"
    if row.get("serial"):
        config["serial0"] = "socket"
    return config


def _container_from_row(vmid: int, row: Mapping[str, Any]) -> dict[str, str]:
    size = drives.size_text(row.get("maxdisk", 4 * GIB))
    config = {
        "hostname": row.get("name", f"CT{vmid}"),
        "memory": str(row.get("maxmem", 512 * 1024**2) // 1024**2),
        "swap": str(row.get("maxswap", 512 * 1024**2) // 1024**2),
        "arch": "amd64",
        "ostype": "debian",
        "rootfs": f"local:{vmid}/vm-{vmid}-disk-0.raw,size={size}",
    }
    if row.get("cpus", 2) != 2:
        config["cores"] = str(row["cpus"])
    return config


def _add_disk(cluster: Cluster, guest: Guest, key: str, value: str) -> None:
    drive = drives.parse(value)
    volid = drive.get("file", "none")
    if ":" not in volid or "iso/" in volid:
        return
    storage = cluster.world.storages.get(volid.partition(":")[0])
    if storage is None or (volid, volumes.place(storage, guest.node)) in cluster.world.volumes:
        return
    owner = re.search(r"(?:vm|base|subvol)-(\d+)-", volid)
    agent = drives.parse(guest.config.get("agent", "0"), "enabled").get("enabled") == "1"
    volumes.add(
        cluster.world,
        Volume(
            volid=volid,
            node=volumes.place(storage, guest.node),
            size_bytes=drives.size_bytes(drive.get("size", "4M")),
            used_bytes=19_000_000 if guest.is_template and agent else 4096,
            format=volid.rpartition(".")[2],
            content="images" if guest.kind is Kind.QEMU else "rootdir",
            ctime=cluster.world.stamp(),
            vmid=int(owner[1]) if owner else guest.vmid,
            software=laboratories.software_in(cluster.world)
            if agent and key == drives.boot_disk(guest.config)
            else NOTHING,
        ),
    )


def _add_volumes(cluster: Cluster, exchanges: list[Exchange]) -> None:
    """Add the container templates that are used in the recording."""
    world = cluster.world
    templates = {
        unfold
        for exchange in exchanges
        for unfold in re.findall(r"\b(\w+)%3Avztmpl%2F([\w.-]+)", exchange.body or "")
        if unfold[1] != "none.tar.gz"
    }
    for storage, template in sorted(templates):
        if world.storages[storage].shared:
            _add_file(cluster, f"{storage}:vztmpl/{template}", "", 670_000)
            continue
        for node in world.nodes:
            _add_file(cluster, f"{storage}:vztmpl/{template}", node, 670_000)


_FORMATS = {"raw": "raw", "qcow2": "qcow2", "pl": "snippet", "iso": "iso"}


def _add_file(cluster: Cluster, volid: str, node: str, size: int) -> None:
    volumes.add(
        cluster.world,
        Volume(
            volid=volid,
            node=node,
            size_bytes=size,
            used_bytes=size,
            format=_FORMATS.get(volid.rpartition(".")[2], "tgz"),
            content=volid.partition(":")[2].partition("/")[0],
            ctime=cluster.world.stamp(),
        ),
    )


def _add_tasks(cluster: Cluster, exchanges: list[Exchange]) -> None:
    """Add older finished tasks that are in the first lists."""
    rows: dict[str, Mapping[str, Any]] = {}
    for exchange in exchanges:
        if not exchange.path.endswith("/tasks") or exchange.status != 200:
            continue
        for row in exchange.data or []:
            if row.get("endtime", 0) <= exchanges[0].at:
                rows[row["upid"]] = {**row, **rows.get(row["upid"], {})}
    for row in sorted(rows.values(), key=lambda row: (row["starttime"], row["upid"])):
        token = row.get("tokenid")
        cluster.world.tasks[row["upid"]] = Task(
            upid=row["upid"],
            node=row["node"],
            pid=row.get("pid", 0),
            pstart=row.get("pstart", 0),
            start_at=row["starttime"],
            type=row["type"],
            id=row["id"],
            user=f"{row['user']}!{token}" if token else row["user"],
            end_at=row.get("endtime"),
            exit=row.get("status"),
            log=["TASK OK"],
        )


def add_image(cluster: Cluster, volid: str) -> None:
    """Add a guest's image, or a file ``VOLID[@NODE] BYTES``, that existed before."""
    volid, _, size = volid.partition(" ")
    if (owner := re.search(r"vm-(\d+)-", volid)) is None:
        volid, _, node = volid.partition("@")
        _add_file(cluster, volid, node, int(size))
        return
    volumes.add(
        cluster.world,
        Volume(
            volid=volid,
            node=next(iter(cluster.world.nodes)),
            size_bytes=GIB,
            used_bytes=4096,
            format="raw",
            content="images",
            ctime=cluster.world.stamp(),
            vmid=int(owner[1]),
        ),
    )


def add_archives(cluster: Cluster, name: str, ahead: list[Exchange | Note]) -> None:
    """Add the backups that the recording lists next, for guests without backups here."""
    world, wanted = cluster.world, f"/storage/{name}/content"
    listed = next(
        entry.data
        for entry in ahead
        if isinstance(entry, Exchange)
        and entry.path.endswith(wanted)
        and entry.query in {"", "content=backup"}
    )
    have = {
        volume.vmid
        for volume in world.volumes.values()
        if (volume.storage, volume.content) == (name, "backup")
    }
    node = volumes.place(world.storages[name], next(iter(world.nodes)))
    for row in [row for row in listed if int(row["vmid"]) not in have]:
        guest = world.guests.get(int(row["vmid"]))
        volumes.add(
            world,
            Volume(
                volid=row["volid"],
                node=node,
                size_bytes=row["size"],
                used_bytes=1_000_000,
                format=row["format"],
                content="backup",
                ctime=row["ctime"],
                vmid=int(row["vmid"]),
                notes=row.get("notes", ""),
                protected=row.get("protected") == 1,
                config="" if guest is None else guest.text(),
                saved={} if guest is None else archives.contents(world, guest),
            ),
        )


def remove_archives(cluster: Cluster, name: str) -> None:
    """Delete all backups on a storage."""
    for volume in list(cluster.world.volumes.values()):
        if (volume.storage, volume.content) == (name, "backup"):
            volumes.drop(cluster.world, volume)


def make(cluster: Cluster, text: str) -> None:
    """Create a guest from ``KIND VMID NODE KEY=VALUE…``."""
    kind, vmid, node, *pairs = text.split()
    config = dict(pair.split("=", 1) for pair in pairs)
    _put(cluster, Guest(vmid=int(vmid), kind=Kind(kind), node=node, config=config))


def adopt(cluster: Cluster, vmid: int, ahead: list[Exchange | Note]) -> None:
    """Replace a guest by what the recording shows next. Somebody had edited it by hand."""
    exchanges = [entry for entry in ahead if isinstance(entry, Exchange)]
    world = cluster.world
    world.guests.pop(vmid, None)
    seen = _seen(exchanges, vmid)
    if seen is None:
        return
    kind, node, running = seen
    for volume in list(volumes.of_guest(world, vmid)):
        volumes.drop(world, volume)
    _add_guest(cluster, exchanges, kind, vmid, {"node": node})
    if running:
        guest = world.guests[vmid]
        guest.run = power.process(
            world, guest, started_at=world.now - 60, booted_at=world.now - 40
        )
        world.changed(guest)


def _seen(exchanges: list[Exchange], vmid: int) -> tuple[str, str, bool] | None:
    """Return kind, node and power state of a guest as the recording shows them next."""
    found: tuple[str, str] | None = None
    for exchange in exchanges:
        where = re.search(rf"/nodes/(\w+)/(qemu|lxc)/{vmid}(/|$)", exchange.path)
        if where is None or exchange.status != 200:
            continue
        found = found or (where[2], where[1])
        if exchange.path.endswith("/status/current"):
            return where[2], where[1], exchange.data["status"] == "running"
        if exchange.method == "POST" and "/status/" in exchange.path:
            return where[2], where[1], not exchange.path.endswith("/start")
    return None if found is None else (*found, False)
