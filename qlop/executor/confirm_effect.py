"""Check that the effect of a task is visible before its action counts as done.

A successful task is not enough. The task of a reboot ends while the guest is down. A task of HA
ends before anything has begun. The configuration of a clone may be readable only after its task
has ended.
"""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import assert_never

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Boot
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.source_file import CD_NAME
from qlop.model.history.records import Intended
from qlop.model.ids import NodeName, StorageId, Upid, VmId
from qlop.model.times.pauses import grown
from qlop.ports import Clock, ErrorKind, PortError, PveApi
from qlop.pve.calls import read_calls
from qlop.pve.parsers.parse_archives import parse_archives
from qlop.pve.parsers.parse_config import parse_snapshots
from qlop.pve.parsers.parse_resources import vmid_in
from qlop.pve.parsers.payload import FormatError, rows_of, text
from qlop.pve.parsers.upid import parse_upid
from qlop.pve.reads import live_guest

TIMEOUT = timedelta(seconds=60)
"""An effect that is not visible a minute after its task will not appear later. A configuration is
readable on all nodes within 0.2 s, and the list of guests is up to 10 s old."""

REBOOT_TIMEOUT = timedelta(minutes=2)
"""The start after a reboot is another task. With much memory, a VM takes long to start."""

SKEW = timedelta(minutes=1)
"""How much the clock of a node may be behind the clock of qlop. If they differ more, a backup may
count as missing."""

HA_TIMEOUT = timedelta(minutes=30)
"""How long the HA manager may take for a request. A migration has no limit while it runs."""


POLL_FIRST_S = 0.1
POLL_MAX_S = 2.0


@dataclass(frozen=True, slots=True, kw_only=True)
class MissingEffect:
    """The part of an effect that is missing, for people.

    ``error`` is ``AMBIGUOUS`` if the guest could not be read at the end: the effect may be there.
    """

    message: str
    error: ErrorKind


async def wait_for_effect(
    api: PveApi, clock: Clock, intended: Intended, upid: Upid | None
) -> MissingEffect | None:
    """Wait until the effect of an action is visible. Return what is missing after that time.

    None means that nothing is missing. After errors the guest is read again.
    """
    parts = parse_upid(upid) if upid is not None else None
    # The tasks `hastart`, `hastop` and `hamigrate` only send a request (PVE/API2/Qemu.pm).
    if parts is not None and parts.verb.startswith("ha"):
        return await _wait_for_ha(api, clock, intended)
    timeout_s = (
        REBOOT_TIMEOUT if TRAITS[intended.verb].boot is Boot.IN_NEW_PROCESS else TIMEOUT
    ).total_seconds()
    pause_s, waited_s = POLL_FIRST_S, 0.0
    while True:
        error_kind, asked_at = ErrorKind.TRANSIENT, clock.now()
        try:
            text = await _missing(api, intended, asked_at)
            if text and await _has_switched_itself_off(api, intended):
                return None
        except PortError as error:
            waited_s += _lost_s(clock, asked_at)
            if intended.verb is Verb.BACK_UP and upid is not None and waited_s >= timeout_s:
                return None  # Its task has succeeded. Repeated backups would push out older ones.
            text = f"the guest could not be read: {error}"
            if error.kind is ErrorKind.TRANSIENT:
                error_kind = ErrorKind.AMBIGUOUS
        if not text:
            return None
        if waited_s >= timeout_s:
            return MissingEffect(message=text, error=error_kind)
        await clock.sleep(timedelta(seconds=pause_s))
        waited_s += pause_s
        pause_s = grown(pause_s, POLL_MAX_S)


def _lost_s(clock: Clock, asked_at: datetime) -> float:
    """Return how long a failed read has taken. A read that hangs takes far longer than a pause."""
    return max((clock.now() - asked_at).total_seconds(), 0.0)


async def _has_switched_itself_off(api: PveApi, intended: Intended) -> bool:
    """Return whether a start with qlop's CD has ended already. The planner judges that boot."""
    where = (api, intended.kind, intended.node, intended.vmid)
    if (intended.verb, intended.kind) != (Verb.START, GuestKind.VM):
        return False
    disks = (await live_guest.config_of(*where)).disks.values()
    has_cd = any(":iso/qlop-" in one.volume and one.volume.endswith(CD_NAME) for one in disks)
    return has_cd and (await live_guest.status_of(*where)).power is Power.STOPPED


async def _wait_for_ha(api: PveApi, clock: Clock, intended: Intended) -> MissingEffect | None:
    """Wait until the HA manager has carried out a request, or no longer works on it."""
    pause_s, waited_s, is_command = POLL_FIRST_S, 0.0, intended.verb is not Verb.START
    while True:
        error_kind, state, asked_at = ErrorKind.TRANSIENT, None, clock.now()
        try:
            state, node = await ha_state_of(api, intended.vmid)
            # The manager may start a guest on another node.
            found = replace(intended, node=NodeName(node) or intended.node)
            text = await _missing(api, found, clock.now())
        except PortError as error:
            waited_s += _lost_s(clock, asked_at)
            text = f"the guest could not be read: {error}"
            if error.kind is ErrorKind.TRANSIENT:
                error_kind = ErrorKind.AMBIGUOUS
        if not text:
            return None
        if state in HA_FAILED:
            message = f"PVE HA has not carried out the request (state: {state})"
            return MissingEffect(message=message, error=ErrorKind.TRANSIENT)
        # A migration that has failed, or a command that was dropped, leaves the old state.
        is_idle = is_command and state is not None and state not in HA_WORKING
        limit = HA_BEGIN if is_idle else HA_TIMEOUT
        if waited_s >= limit.total_seconds() and state not in HA_MOVING:
            hint = ". The tasks of the guest in PVE may show why" if is_idle else ""
            return MissingEffect(message=text + hint, error=error_kind)
        await clock.sleep(timedelta(seconds=pause_s))
        waited_s += pause_s
        pause_s = grown(pause_s, POLL_MAX_S)


async def _missing(api: PveApi, intended: Intended, now: datetime) -> str:
    """Return which part of the effect is missing, empty if none is."""
    match intended.verb:
        case Verb.CREATE | Verb.CLONE | Verb.RESTORE | Verb.MIGRATE:
            return await _missing_guest(api, intended)
        case Verb.RESIZE:
            return await _missing_size(api, intended)
        case (
            Verb.START
            | Verb.RESUME
            | Verb.SHUTDOWN
            | Verb.STOP_COPY
            | Verb.REBOOT
            | Verb.RESTART
            | Verb.RESET
        ):
            return await _missing_power(api, intended, now)
        case Verb.SNAPSHOT | Verb.DELETE_SNAPSHOT:
            return await _missing_snapshot(api, intended)
        case Verb.ROLLBACK:
            return await _missing_rollback(api, intended)
        case Verb.DESTROY | Verb.DELETE_COPY:
            return await _missing_destruction(api, intended)
        case Verb.HAND_OVER:
            return await _missing_disk(api, intended)
        case Verb.BACK_UP | Verb.DELETE_BACKUP:
            return await _missing_backup(api, intended)
        case Verb.MAKE_TEMPLATE:
            config = await live_guest.config_of(api, intended.kind, intended.node, intended.vmid)
            return "" if config.options.get("template") == "1" else "the VM is no template"
        case (
            Verb.CONFIGURE
            | Verb.CLEAN_IDENTITY
            | Verb.REPLACE
            | Verb.REGENERATE
            | Verb.ASSIGN_POOL
            | Verb.PROTECT_BACKUP
            | Verb.PROVISION
            | Verb.UPDATE_PACKAGES
            | Verb.CHECK_SOFTWARE
            | Verb.RESTART_UNIT
            | Verb.WRITE_FILE
            | Verb.SET_SERVERS
        ):
            return ""  # PVE's answer, or the end of its task, is the only sign.
        case Verb.ADD | Verb.EDIT | Verb.REMOVE:
            return ""  # These actions concern no guest.
        case _ as never:
            assert_never(never)


async def _missing_guest(api: PveApi, intended: Intended) -> str:
    """Return what is missing of a guest that was created, cloned or migrated."""
    guest = f"guest {intended.vmid}"
    try:
        config = await live_guest.config_of(api, intended.kind, intended.target, intended.vmid)
    except PortError as error:
        if error.kind is ErrorKind.NOT_FOUND:
            return f"{guest} is not on {intended.target}"
        raise
    if lock := live_guest.lock_of(config):
        return f"{guest} is still locked ({lock})"
    mark = config.mark
    has_mark = (
        mark is not None
        and (mark.service, mark.index) == (intended.service, intended.index)
        and (mark.vmid, mark.hardware_id) == (intended.vmid, intended.hardware_id)
    )
    if intended.verb is Verb.MIGRATE or has_mark:
        return ""
    return f"{guest} does not have the owner mark"


async def _missing_size(api: PveApi, intended: Intended) -> str:
    slot, size = expect.SLOT.read(intended), expect.SIZE.read(intended)
    config = await live_guest.config_of(api, intended.kind, intended.node, intended.vmid)
    disk = config.disks.get(slot)
    if disk is None or disk.size_bytes is None:
        return f"guest {intended.vmid} has no {slot} with a size"
    return "" if disk.size_bytes >= size else f"{slot} has only {disk.size_bytes} bytes"


async def _missing_disk(api: PveApi, intended: Intended) -> str:
    """Return whether a disk is not in the successor yet. PVE writes its old guest first."""
    slot, successor = expect.SLOT.read(intended), expect.SUCCESSOR.read(intended)
    old = await live_guest.config_of(api, intended.kind, intended.node, intended.vmid)
    if slot in old.disks:
        return f"{slot} is still in guest {intended.vmid}"
    new = await live_guest.config_of(api, intended.kind, intended.node, successor)
    return "" if slot in new.disks else f"guest {successor} has no {slot}"


async def _missing_power(api: PveApi, intended: Intended, now: datetime) -> str:
    found = await live_guest.status_of(api, intended.kind, intended.node, intended.vmid)
    stops = intended.verb in {Verb.SHUTDOWN, Verb.STOP_COPY}
    expected = Power.STOPPED if stops else Power.RUNNING
    if found.power is not expected:
        return f"guest {intended.vmid} is {found.power.value}, not {expected.value}"
    # The guest's process must be younger than the action. A reboot from inside the guest does not
    # apply pending changes, and keeps the process.
    age_s = (now - intended.at).total_seconds()
    if TRAITS[intended.verb].boot is Boot.IN_NEW_PROCESS and found.uptime_s > age_s:
        return f"guest {intended.vmid} has not been restarted"
    return ""


async def _missing_snapshot(api: PveApi, intended: Intended) -> str:
    name = expect.SNAPSHOT.read(intended)
    answer = await api.call(
        read_calls.guest_snapshots(intended.kind, intended.node, intended.vmid)
    )
    snapshots = live_guest.value_of(parse_snapshots(answer))
    found = next((snapshot for snapshot in snapshots if snapshot.name == name), None)
    if intended.verb is Verb.DELETE_SNAPSHOT:
        return f"snapshot {name} is still listed" if found is not None else ""
    if found is None:
        return f"snapshot {name} is not listed"
    return f"snapshot {name} is not finished ({found.stage})" if found.stage else ""


async def _missing_backup(api: PveApi, intended: Intended) -> str:
    """Return whether a new backup is missing or empty, or a deleted one is still there."""
    volume, holder = expect.VOLUME.read(intended), expect.HOLDER.read(intended)
    storage = StorageId(volume.partition(":")[0])
    answer = await api.call(read_calls.guest_backups(holder, storage, intended.vmid))
    found = live_guest.value_of(parse_archives(answer, holder, storage, verifies=False))
    if intended.verb is Verb.DELETE_BACKUP:
        is_there = any(backup.volume == volume for backup in found)
        return f"backup {volume} is still listed" if is_there else ""
    is_new = any(backup.size_bytes and backup.taken_at >= intended.at - SKEW for backup in found)
    return "" if is_new else f"storage {storage} lists no new backup of guest {intended.vmid}"


async def _missing_rollback(api: PveApi, intended: Intended) -> str:
    name = expect.SNAPSHOT.read(intended)
    config = await live_guest.config_of(api, intended.kind, intended.node, intended.vmid)
    if lock := live_guest.lock_of(config):
        return f"guest {intended.vmid} is still locked ({lock})"
    # `snapshot_rollback` (PVE/AbstractConfig.pm) makes the snapshot the parent of the configuration.
    if config.options.get("parent") != name:
        return f"guest {intended.vmid} does not match snapshot {name}"
    return ""


async def _missing_destruction(api: PveApi, intended: Intended) -> str:
    try:
        rows = rows_of(await api.call(read_calls.resources()))
    except FormatError as error:
        return f"the list of guests is invalid: {error}"
    exists = any(vmid_in(row) == intended.vmid for row in rows)
    return f"guest {intended.vmid} is still listed" if exists else ""


# Find out what the manager of PVE HA has done with a request.
#
# Its task only stores the request. The manager reports no result, so its state for the guest must
# show whether it is still working (``PVE/HA/Manager.pm``).

HA_BEGIN = timedelta(minutes=2)
"""The manager and the local manager each run every ten seconds. A node may be busy for longer."""

HA_MOVING = frozenset({"migrate", "relocate", "request_start_balance"})
HA_WORKING = HA_MOVING | {"request_start", "request_stop"}
HA_FAILED = frozenset({"error", "fence", "recovery"})


async def ha_state_of(api: PveApi, vmid: VmId) -> tuple[str, str]:
    """Return the state of a guest in PVE HA, and its node. Both are empty if it is not listed.

    Raises:
        PortError: as the port does; ``INVALID`` if the answer can't be read.
    """
    try:
        for row in rows_of(await api.call(read_calls.resources())):
            if vmid_in(row) == vmid:
                return text(row, "hastate"), text(row, "node")
    except FormatError as error:
        raise PortError(ErrorKind.INVALID, f"the list of guests is invalid: {error}") from error
    return "", ""
