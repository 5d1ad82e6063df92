"""Answer API calls about a node: list, status, network, notes, start and stop of all guests."""

import hashlib
from datetime import datetime, timedelta
from hashlib import sha1
from zoneinfo import ZoneInfo

from pvesim.core.call import Call, Handlers, constant
from pvesim.core.state import Task, Worker
from pvesim.datacenter import resources
from pvesim.guests import option_rules, processor
from pvesim.messages import ApiError, Row, bad_parameters
from pvesim.nodes import apt, guests, shutdown, startall, zfs
from pvesim.nodes import disks as node_disks
from pvesim.outside import Json
from pvesim.qemu.config import split_list
from pvesim.storage import thin_pools


def nodes(call: Call) -> Json:
    """Answer ``GET /nodes``."""
    return [
        resources.node_row(call.world, name, full=call.may(f"/nodes/{name}", "Sys.Audit"))
        for name in call.world.nodes
    ]


def node_status(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/status``."""
    world = call.world
    node = world.nodes[call.node]
    cpu, memory = resources.node_load(world, call.node)
    used = node.rootfs_used
    flags = processor.flags(world, node.name)
    return {
        "uptime": int(world.now - node.boot_at),
        "cpu": cpu,
        "wait": 0,
        "idle": 0,
        "loadavg": ["0.17", "0.44", "0.94"],
        "kversion": f"Linux {node.apt.running_kernel} {apt.kernel_build(node.apt)}",
        "pveversion": f"pve-manager/{node.version}/80cf92a64bef6889",
        "current-kernel": {
            "sysname": "Linux",
            "release": node.apt.running_kernel,
            "version": apt.kernel_build(node.apt),
            "machine": "x86_64",
        },
        "boot-info": {"mode": "efi", "secureboot": 0},
        "ksm": {"shared": 0},
        "memory": {
            "total": node.memory_bytes,
            "used": memory,
            "free": node.memory_bytes - memory,
            "available": node.memory_bytes - memory,
        },
        "swap": {"total": 0, "used": 0, "free": 0},
        "rootfs": {
            "total": node.rootfs_bytes,
            "used": used,
            "avail": node.rootfs_bytes - used,
            "free": node.rootfs_bytes - used,
        },
        "cpuinfo": {
            "cpus": node.cores,
            "cores": node.cores,
            "sockets": 1,
            "model": "Intel(R) Xeon(R) E-2378 CPU @ 2.60GHz",
            "vendor": "GenuineIntel",
            "mhz": "2600.000",
            "user_hz": 100,
            "hvm": "1" if "vmx" in flags else "",
            "family": "6",
            "flags": " ".join(flags),
        },
    }


def _vnets(call: Call) -> list[Json]:
    """Return the virtual networks that the caller may see. PVE calls each applied one active."""
    return [
        {"iface": name, "type": "vnet", "active": "1", "vlanaware": int(vnet.get("vlanaware", 0))}
        for name, vnet in call.world.sdn.vnets_of(call.node).items()
        if any(
            call.may(f"/sdn/zones/{vnet['zone']}/{name}", privilege)
            for privilege in ("SDN.Audit", "SDN.Use")
        )
    ]


def hosts(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/hosts`` with the file that the installer writes."""
    address = call.world.nodes[call.node].ip
    data = f"127.0.0.1 localhost.localdomain localhost\n{address} {call.node}\n"
    return {"data": data, "digest": sha1(data.encode(), usedforsecurity=False).hexdigest()}


def network(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/network``."""
    wanted = call.get("type")
    rows: list[Json] = []
    node = call.world.nodes[call.node]
    mtus = option_rules.set_mtus(call.world, call.node)
    gateway = f"{node.ip.rpartition('.')[0]}.1"
    own = {"address": node.ip, "netmask": "24", "cidr": f"{node.ip}/24", "gateway": gateway}
    for index, bridge in enumerate(node.bridges):
        is_aware = bridge in node.vlan_aware
        has_address = index == 0 and bridge not in node.isolated and "." in node.ip
        rows.append(
            {
                "iface": bridge,
                "type": "bridge",
                "method": "static" if index == 0 else "manual",
                "method6": "manual",
                "families": ["inet"],
                **({} if bridge in node.unapplied else {"active": 1}),
                "autostart": 1,
                "priority": index + 3,
                "bridge_ports": "" if bridge in node.isolated else f"eno{index + 1}",
                "bridge_stp": "off",
                "bridge_fd": "0",
                **(own if has_address else {}),
                **({"bridge_vlan_aware": 1, "bridge_vids": "2-4094"} if is_aware else {}),
                **({"mtu": str(mtus[bridge])} if bridge in mtus else {}),
            }
        )
    if wanted == "any_bridge":
        rows += _vnets(call)
    if wanted in {None, "eth"}:
        rows.append(
            {
                "iface": "eno1",
                "type": "eth",
                "method": "manual",
                "method6": "manual",
                "families": ["inet"],
                "active": 1,
                "exists": 1,
                "priority": 9,
            }
        )
    if wanted not in {None, "bridge", "any_bridge", "any_local_bridge", "eth"}:
        return []
    if wanted == "eth":
        return rows[-1:]
    return rows


def add_bridge(call: Call) -> None:
    """Answer ``POST /nodes/{node}/network`` for a bridge without ports and addresses."""
    node, name = call.world.nodes[call.node], call.text("iface")
    if call.text("type") != "bridge" or call.params.keys() - {
        "node",
        "iface",
        "type",
        "autostart",
    }:
        raise ApiError("Only bridges without ports and addresses are simulated", status=501)
    if name in node.bridges:
        raise bad_parameters({"iface": "interface already exists"})
    node.bridges.append(name)
    node.isolated |= {name}
    node.unapplied |= {name}


def apply_network(call: Call) -> Json:
    """Answer ``PUT /nodes/{node}/network``."""

    def reload(_task: Task) -> Worker:
        yield 1.0
        call.world.nodes[call.node].unapplied = frozenset()

    return call.fork("srvreload", "networking", reload)


def time(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/time``."""
    node = call.world.nodes[call.node]
    now = call.world.stamp() + node.clock_ahead_s
    offset = datetime.fromtimestamp(now, ZoneInfo(node.timezone)).utcoffset() or timedelta()
    return {"time": now, "localtime": now + int(offset.total_seconds()), "timezone": node.timezone}


def dns(_call: Call) -> Json:
    """Answer ``GET /nodes/{node}/dns``."""
    return {"search": "example.invalid", "dns1": "192.0.2.53"}


def config(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/config``."""
    stored = call.world.nodes[call.node].config
    digest = hashlib.sha1(str(sorted(stored.items())).encode(), usedforsecurity=False).hexdigest()
    row: Row = {**stored, "digest": digest}
    if "description" in stored:
        row["description"] = stored["description"] + "\n"
    return row


def set_config(call: Call) -> None:
    """Answer ``PUT /nodes/{node}/config``."""
    stored = call.world.nodes[call.node].config
    for name in split_list(call.text("delete")):
        stored.pop(name, None)
    handled = {"node", "delete", "digest"}
    stored.update({key: value for key, value in call.params.items() if key not in handled})


def start_all(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/startall``."""
    guests.check(call, "VM.PowerMgmt")
    named = [int(item) for item in split_list(call.text("vms"))]
    force = call.flag("force")
    return call.fork(
        "startall",
        "",
        lambda task: startall.start_all(call.world, task, call.node, named=named, force=force),
    )


def stop_all(call: Call) -> Json:
    """Answer ``POST /nodes/{node}/stopall``."""
    guests.check(call, "VM.PowerMgmt")
    return call.fork("stopall", "", lambda task: guests.stop_all(call, task))


def subscription(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/subscription``: no node has a subscription."""
    row: Row = {
        "status": "notfound",
        "message": "There is no subscription key",
        "url": "https://www.proxmox.com/en/proxmox-virtual-environment/pricing",
    }
    if call.may(f"/nodes/{call.node}", "Sys.Audit"):
        name = call.node.encode()
        row["serverid"] = hashlib.md5(name, usedforsecurity=False).hexdigest().upper()
    return row


def certificates(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/certificates/info``. All nodes have the same certificate."""
    files = ("/etc/pve/pve-root-ca.pem", f"/etc/pve/nodes/{call.node}/pve-ssl.pem")
    known = call.world.certificate
    return [{"filename": file, **known} for file in files] if known else []


def machines(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/capabilities/qemu/machines``, the newest first."""
    newest = call.world.nodes[call.node].qemu_major
    versions = [f"{newest}.0"]
    versions += [f"{major}.{minor}" for major in range(newest - 1, 3, -1) for minor in (2, 1, 0)]
    versions += ["4.0.1", "3.1", "3.0", *(f"2.{minor}" for minor in range(12, 3, -1))]
    return [
        {
            "id": f"pc-{kind}-{version}{revision}",
            "type": kind,
            "version": version + revision,
            **({"changes": "A revision of PVE."} if revision else {}),
        }
        for version in versions
        for revision in (*_REVISIONS.get(version, ()), "")
        for kind in ("i440fx", "q35")
        if (kind, version) != ("i440fx", "4.0.1")
    ]


_REVISIONS = {"10.0": ("+pve1",), "9.2": ("+pve1",), "4.1": ("+pve2", "+pve1")}
_SCANS = ("cifs", "iscsi", "lvm", "nfs", "pbs", "zfs")

HANDLERS: Handlers = {
    "GET /nodes/{node}/subscription": subscription,
    "GET /nodes": nodes,
    "GET /nodes/{node}/status": node_status,
    "POST /nodes/{node}/status": shutdown.shut_down,
    "GET /nodes/{node}/hosts": hosts,
    "GET /nodes/{node}/network": network,
    "POST /nodes/{node}/network": add_bridge,
    "PUT /nodes/{node}/network": apply_network,
    "GET /nodes/{node}/capabilities/qemu/machines": machines,
    "GET /nodes/{node}/time": time,
    "GET /nodes/{node}/dns": dns,
    "GET /nodes/{node}/certificates/info": certificates,
    "GET /nodes/{node}/config": config,
    "PUT /nodes/{node}/config": set_config,
    "POST /nodes/{node}/startall": start_all,
    "POST /nodes/{node}/stopall": stop_all,
    "GET /nodes/{node}/scan": constant([{"method": name} for name in _SCANS]),
    "GET /nodes/{node}/disks/list": node_disks.listing,
    "GET /nodes/{node}/disks/smart": node_disks.smart,
    "GET /nodes/{node}/disks/zfs": zfs.pools,
    "GET /nodes/{node}/disks/zfs/{name}": zfs.detail,
    "GET /nodes/{node}/disks/lvmthin": thin_pools.listing,
}
