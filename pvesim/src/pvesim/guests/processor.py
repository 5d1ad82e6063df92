"""Refuse the start of a VM whose CPU type or huge pages do not fit the processor of its node.

It follows ``get_cpu_options`` (``CPUConfig.pm``) and ``hugepages_size`` (``Memory.pm``) of
qemu-server. Named models such as ``Haswell`` always start.
"""

from collections.abc import Mapping

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import drives
from pvesim.messages import TaskError

_V2 = "popcnt pni sse4_1 sse4_2 ssse3"
_V3 = f"{_V2} aes avx avx2 bmi1 bmi2 f16c fma abm movbe xsave"
_V4 = f"{_V3} avx512f avx512bw avx512cd avx512dq avx512vl"
_MODELS = {"x86-64-v2": _V2, "x86-64-v2-AES": f"{_V2} aes", "x86-64-v3": _V3, "x86-64-v4": _V4}
_SEEN = f"fpu vme de pse msr pae vmx pdpe1gb pcid {_V4}"
_OF_THE_NODE = "constant_tsc monitor smx est ept pti ibrs_enhanced hwp flush_l1d"
"""Flags that depend on the kernel, the microcode or the firmware. No program of a guest needs them."""
_ALL = f"{_SEEN} {_OF_THE_NODE}"


def flags(world: World, node: str) -> list[str]:
    """Return the flags of a node's processor."""
    lacking = next((one.cpu_lacks for one in world.spec.nodes if one.name == node), ())
    return [flag for flag in _ALL.split() if flag not in lacking]


def loses_flags(world: World, guest: Guest, target: str) -> bool:
    """Return whether a running VM sees flags of its node that ``target`` lacks.

    PVE compares no processors before a live migration (``prepare`` in PVE/QemuMigrate.pm).
    """
    config = guest.run.plugged if guest.run is not None else {}
    cpu = drives.parse(config.get("cpu", "kvm64"), "cputype")
    if cpu.get("cputype") not in {"host", "max"} or config.get("kvm") == "0":
        return False
    removed = {flag[1:] for flag in cpu.get("flags", "").split(";") if flag.startswith("-")}
    lost = {*flags(world, guest.node)} - {*flags(world, target)} - removed
    return not lost.isdisjoint(_SEEN.split())


def check_type(world: World, config: Mapping[str, str], node: str) -> None:
    """Refuse a process on a node. PVE makes QEMU enforce each CPU type but ``host``."""
    lacking = {*_ALL.split()} - {*flags(world, node)}
    cpu = drives.parse(config.get("cpu", "kvm64"), "cputype")
    added = [flag[1:] for flag in cpu.get("flags", "").split(";") if flag.startswith("+")]
    removed = {flag[1:] for flag in cpu.get("flags", "").split(";") if flag.startswith("-")}
    is_enforced = cpu.get("cputype") != "host" and config.get("kvm") != "0"
    if is_enforced and (lacking - removed) & {
        *_MODELS.get(cpu.get("cputype", ""), "").split(),
        *added,
    }:
        raise TaskError("start failed: QEMU exited with code 1")


def check_at_start(world: World, guest: Guest) -> None:
    """Refuse the start."""
    config = guest.config
    check_type(world, config, guest.node)
    if "hugepages" not in config:
        return
    page = 1024 if config["hugepages"] == "1024" else 2
    if page == 1024 and "pdpe1gb" not in flags(world, guest.node):
        raise TaskError("your system doesn't support hugepages of 1024 MB")
    if "numa0" in config or "memory" in config.get("hotplug", ""):
        return
    sockets = int(config.get("sockets", "1"))
    size = int(drives.parse(config.get("memory", "512"), "current")["current"]) // sockets
    if size % page:
        raise TaskError(
            f"Memory size {size} is not a multiple of the requested hugepages size {page}"
        )
    if sockets > 1:
        raise TaskError("host NUMA node1 doesn't exist")
