"""Read one guest directly from its node, without any cache."""

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import boot_record, parse_config, parse_resources
from qlop.adapters.pve.parsers.parse_resources import GuestStatus
from qlop.model.action.action import ConfigureGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig
from qlop.model.reading import Known, Unknown
from qlop.ports import ErrorKind, PortError, PveApi

HIBERNATED = "suspended"
"""The lock of a VM whose memory is saved on disk. Starting the VM removes it."""


def value_of[T](reading: Known[T] | Unknown) -> T:
    """Return the value of an answer.

    Raises:
        PortError: ``INVALID`` if it is unknown.
    """
    if isinstance(reading, Unknown):
        raise PortError(ErrorKind.INVALID, reading.reason)
    return reading.value


async def config_of(api: PveApi, kind: GuestKind, node: NodeName, vmid: VmId) -> GuestConfig:
    """Return the configuration of a guest.

    Raises:
        PortError: as the port does; ``INVALID`` if the answer can't be read.
    """
    answer = await api.call(read_calls.guest_config(kind, node, vmid))
    return value_of(parse_config.parse_config(kind, answer))


async def with_pending(
    api: PveApi, kind: GuestKind, node: NodeName, vmid: VmId, config: GuestConfig
) -> GuestConfig:
    """Return a configuration with its pending changes. Errors are as in ``config_of``."""
    answer = await api.call(read_calls.guest_pending(kind, node, vmid))
    return value_of(parse_config.add_pending(kind, config, answer))


async def variables_of(api: PveApi, node: NodeName, vmid: VmId) -> tuple[str, str]:
    """Return a container's ``env`` with its secrets, and the digest. Errors are as in ``config_of``."""
    answer = await api.call(read_calls.guest_config(GuestKind.CONTAINER, node, vmid))
    return value_of(parse_config.parse_variables(answer))


async def with_boot_record(api: PveApi, write: ConfigureGuest) -> ConfigureGuest:
    """Return a write that keeps the addresses of a running VM known. Errors are as in ``config_of``."""
    answer = await api.call(read_calls.guest_pending(write.kind, write.node, write.vmid))
    return value_of(boot_record.with_record(write, answer))


def lock_of(config: GuestConfig) -> str:
    """Return the lock in a configuration, empty if there is none."""
    lock = config.options.get("lock", "")
    return lock if isinstance(lock, str) else ""


async def status_of(api: PveApi, kind: GuestKind, node: NodeName, vmid: VmId) -> GuestStatus:
    """Return the power state and uptime of a guest.

    Raises:
        PortError: as the port does; ``INVALID`` if the answer can't be read.
    """
    answer = await api.call(read_calls.guest_status(kind, node, vmid))
    return value_of(parse_resources.parse_guest_status(answer))
