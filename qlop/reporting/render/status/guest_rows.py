"""Make the rows of the table of guests. The commands and the page all draw these rows."""

import re
from dataclasses import replace
from datetime import datetime

from qlop.features.backups.show.backups import HARMLESS
from qlop.model.addresses.own_addresses import GuestAddress
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.features.risks import RiskKind
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import Condition
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.os_type import os_type_of
from qlop.model.observed.usage import FileSystem
from qlop.model.reading import Known
from qlop.model.status.guest_record import GuestRecord, awaits_adoption
from qlop.model.status.outage import CLUSTER
from qlop.model.status.problem import Problem
from qlop.model.status.status import SubjectStatus
from qlop.model.text.line import Tone
from qlop.model.value_class import value_class
from qlop.model.verdict import Converged, held_in
from qlop.reporting.render.guest_checks import shown_health
from qlop.reporting.render.guest_record import state_note
from qlop.reporting.render.status.situation import GuestState, Situation

_TAG = re.compile(r"[^;,\s]+")


@value_class
class GuestRow:
    """A guest in the table. A figure is None if it is unknown, or if the guest ``is_off``."""

    name: str
    """Its name in the manifests, else its name in PVE. Several guests may have the same one."""
    label: str
    """The name that people read. It differs after a rename in the GUI."""
    name_in_pve: str | None
    """None if the guest does not exist, or PVE does not tell its name."""
    subject: str
    """Its unique name in problems and orders: that in the manifests, else ``NAME (VMID)``."""
    vmid: VmId | None
    kind: GuestKind | None
    node: NodeName | None
    service: str | None
    """None without a manifest."""
    is_managed: bool
    """False also for a guest that has a manifest, and waits for its adoption."""
    state: GuestState
    power: Power | None
    """None if the guest is known not to exist."""
    health: Condition | None
    """The result of its health checks, None if it has none."""
    reason: str
    """The most important thing that is wrong with the guest, else why it is not managed."""
    os_type: str | None
    """PVE's ``ostype``, such as ``l26``, ``win11`` or ``debian``."""
    cpu: float | None
    """From 0 to 1, for all cores together."""
    memory_share: float | None
    memory_used_bytes: int | None
    memory_bytes: int | None
    disk_used_bytes: int | None
    """The sum of its measured file systems."""
    disk_share: float | None
    """How full ``fullest`` is, from 0 to 1."""
    fullest: FileSystem | None
    unmeasured_mount_points: tuple[str, ...] | None = ()
    """The mount points that the figures leave out. None if they are unknown."""
    addresses: tuple[GuestAddress, ...] | None
    """The current ones first. None if the guest may have an address that qlop does not know."""
    tags: tuple[str, ...] | None
    """As PVE spells them. A missing guest has those of its manifest. None if they are unknown."""
    backup_at: datetime | None
    """The start of the newest known backup, whoever has made it."""
    is_backup_known: bool
    """False if a backup may exist that qlop can't see, also one after ``backup_at``."""
    backup_alert: Tone | None
    """``WARN`` or ``BAD`` if something is wrong with the backups, and nobody has accepted it."""
    is_silenced: bool = False
    """The guest is down, and a silence covers its outage."""

    @property
    def is_off(self) -> bool:
        """Return whether the guest is known to use no CPU and no memory."""
        return self.power in {None, Power.STOPPED, Power.SUSPENDED}

    @property
    def is_partly_measured(self) -> bool:
        """Return whether the guest may use more space, and be fuller, than its figures say."""
        return self.fullest is not None and self.unmeasured_mount_points != ()


@value_class
class GuestTable:
    """The rows of all guests at one time."""

    at: datetime
    """The present time by the clock of the cluster, which also dates the backups."""
    problem: str
    """Why the rows are outdated, and guests may be missing. Empty if they are current."""
    nodes: tuple[NodeName, ...]
    """All nodes, also those without guests."""
    guests: tuple[GuestRow, ...]


def guest_table(situation: Situation) -> GuestTable:
    """Return a row for each guest, those with a manifest first. Templates are no guests."""
    return GuestTable(
        at=situation.now + situation.status.cluster_ahead,
        problem=_why_outdated(situation),
        nodes=tuple(node.name for node in situation.status.nodes),
        guests=tuple(guest_row(situation, guest) for guest in situation.records),
    )


def _why_outdated(situation: Situation) -> str:
    if situation.is_current:
        return ""
    if outage := situation.outages.get(CLUSTER):
        return " ".join(filter(None, (outage.message, outage.detail)))
    return "qlop has no current data about the cluster."


def guest_row(situation: Situation, guest: GuestRecord) -> GuestRow:
    """Return the row of one guest."""
    declared = guest.declared
    desired = situation.status.desired
    want = desired.guests.get(declared.name) if desired and declared else None
    power = _power(situation, guest)
    is_running = power is Power.RUNNING
    load = situation.load_of(guest) if is_running else None
    file_systems = guest.file_systems if is_running else ()
    fullest = max(file_systems, key=lambda found: found.used_share, default=None)
    used_bytes = sum(found.used_bytes for found in file_systems) + guest.unlisted_bytes
    listed = guest.in_pve or guest.unmanaged or want or declared
    kind = listed.kind if listed else None
    os_type = os_type_of(guest.in_pve) or (want.options.get("ostype") if want else None)
    memory_bytes = guest.in_pve.memory_bytes if guest.in_pve else 0
    backup = guest.backup
    backup_problem = situation.backup_problems.get(backup.guest) if backup else None
    problem = situation.needing_person.get(guest.name) if guest.outage else None
    return GuestRow(
        name=guest.short_name,
        label=situation.labels.beside_vmid(guest.name) if declared else guest.short_name,
        name_in_pve=next(filter(None, guest.names_in_pve), None),
        subject=guest.name,
        vmid=guest.vmid,
        kind=kind,
        node=guest.node,
        service=declared.service if declared else None,
        is_managed=declared is not None and not awaits_adoption(declared),
        state=situation.state_of(guest),
        power=power,
        health=_condition(situation, guest),
        reason=_reason(situation, guest),
        os_type=os_type if isinstance(os_type, str) else None,
        cpu=load.cpu if load else None,
        memory_share=load.memory_share if load else None,
        memory_used_bytes=load.memory_used_bytes if load else None,
        memory_bytes=memory_bytes or None,
        disk_used_bytes=used_bytes if fullest else None,
        disk_share=fullest.used_share if fullest else None,
        fullest=fullest,
        unmeasured_mount_points=guest.unmeasured_mount_points,
        addresses=guest.addresses or (() if _has_no_address(guest, power) else None),
        tags=_tags(guest, want),
        backup_at=backup.newest_at if backup else None,
        is_backup_known=situation.is_current and backup is not None and _is_certain(backup),
        backup_alert=backup_alert(backup, backup_problem) if backup else None,
        is_silenced=problem is not None and problem.silenced is not None,
    )


def _power(situation: Situation, guest: GuestRecord) -> Power | None:
    is_unseen = guest.declared is not None and guest.declared.is_unseen
    return Power.UNKNOWN if is_unseen or not situation.is_current else guest.power


def _condition(situation: Situation, guest: GuestRecord) -> Condition | None:
    health = shown_health(guest)
    if health is None:
        return Condition.UNKNOWN if guest.has_checks and guest.power is Power.RUNNING else None
    return health.condition if situation.is_current else Condition.UNKNOWN


def _has_no_address(guest: GuestRecord, power: Power | None) -> bool:
    if power in {None, Power.STOPPED}:
        return True
    config = guest.in_pve.config if guest.in_pve else None
    return isinstance(config, Known) and not config.value.nics


def _tags(guest: GuestRecord, want: DesiredGuest | None) -> tuple[str, ...] | None:
    if guest.in_pve is not None:
        return tuple(_TAG.findall(guest.in_pve.tags))
    written = want.options.get("tags") if want else None
    return tuple(_TAG.findall(written)) if isinstance(written, str) else None


def _is_certain(backup: BackupStatus) -> bool:
    """Return whether all places that may have a newer backup were read."""
    if backup.state is BackupState.UNDECLARED:  # Its message is the doubt, also beside a backup.
        return not replace(backup, newest_at=None).is_unread
    return backup.state is not BackupState.UNKNOWN and not backup.is_unread


def backup_alert(backup: BackupStatus, problem: Problem | None) -> Tone | None:
    """Return the mark of a backup. The list of problems decides which age is too old."""
    if problem is not None and problem.accepted:
        return None
    is_lacking = (backup.newest_at is None and not backup.is_unread) or (
        backup.state in {BackupState.LATE, BackupState.DAMAGED}
        or (problem is not None and problem.code == RiskKind.NO_RECENT_BACKUP.value)
    )
    if problem is not None and problem.needs_person:
        return Tone.BAD if is_lacking else Tone.WARN
    return Tone.WARN if is_lacking else None


def verdict_messages(guest: SubjectStatus) -> list[str]:
    """Return why a guest does not match its manifest, with its warnings and its note."""
    held = held_in(guest.verdict)
    note = guest.verdict.note if isinstance(guest.verdict, Converged) else ""
    running = guest.inflight.intended.summary if guest.inflight is not None else ""
    return [text for text in (held.message if held else running, *guest.warnings, note) if text]


def _reason(situation: Situation, guest: GuestRecord) -> str:
    if guest.outage is not None:
        return guest.outage.detail or guest.outage.message
    backup = guest.backup
    texts = (
        *(verdict_messages(guest.declared) if guest.declared else ()),
        health.message if (health := shown_health(guest)) else "",
        problem.message if (problem := situation.needing_person.get(guest.name)) else "",
        backup.message if backup is not None and backup.state not in HARMLESS else "",
        state_note(guest) if situation.is_current else "",
        guest.unmanaged.why if guest.unmanaged and not situation.status.only_watches else "",
    )
    return next(filter(None, texts), "")
