"""Find the backup from which files are fetched.

A guest of the manifests gets the backup that a restore would take. Other guests have no owner mark
and no history, so their backups are found by VMID, or by the name in PVE or in their notes.
"""

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.parsers import parse_archives, parse_resources
from qlop.adapters.pve.parsers.payload import objects_of, reading_of
from qlop.adapters.pve.parsers.upid import vmid_of
from qlop.adapters.pve.reads import assemble, disabled_storages, encryption_keys
from qlop.adapters.pve.reads.archives import VERIFYING
from qlop.adapters.settings.settings import Settings
from qlop.cli import arguments
from qlop.cli.client import daemon_cycle
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup
from qlop.cli.recovery.single_files.saved_tree import ask
from qlop.cycle.command_rules.damaged import Damaged, is_on_server
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.archives.archives import (
    OF_THE_SYSTEM,
    Archive,
    disabled_text,
    guest_name_in,
    no_key_text,
)
from qlop.model.ids import GuestName, NodeName, VmId
from qlop.model.observed.state import ObservedBackup, name_in
from qlop.model.reading import Known
from qlop.model.text.duration import age_text
from qlop.model.text.line import Span, Tone, line
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.ports import PortError
from qlop.prediction.preview import problem_of
from qlop.recovery.restore_orders import LISTED_MAX, Ignored

_BACKUP = frozenset({"backup"})
_HIDDEN = (
    "PVE shows a backup only to a token with VM.Backup on its VMID, and Datastore.AllocateSpace"
    " on its storage."
)


@value_class
class Source:
    """A backup, and a node that lists it."""

    volume: str
    node: NodeName
    taken_at: datetime
    is_damaged: bool = False
    newer_damaged: datetime | None = None
    """The time of a newer backup that was passed because it has failed its verification."""


def _source(backup: Archive | ObservedBackup, damaged: Damaged) -> Source:
    return Source(
        volume=backup.volume,
        node=backup.node,
        taken_at=backup.taken_at,
        is_damaged=backup.volume in damaged.times,
        newer_damaged=damaged.newest_after(backup),
    )


def find(
    settings: Settings,
    api: ProxmoxerApi,
    typed: str,
    at: str | None,
    ignores: Ignored,
    *,
    only: str,
) -> Source:
    """Return the newest backup from ``at`` or before, and show its age.

    ``only`` is the storage that a person has chosen. A VMID needs neither manifests nor a
    complete cluster.

    Raises:
        CommandError: if there is none.
    """
    damaged = Damaged(until=None if at is None else arguments.parse_time("--at", at), only=only)
    if vmid_of(typed) is not None:
        return _without_manifest(api, typed, damaged)
    seen = daemon_cycle.take(settings, typed) or read_cluster.read(settings)[0]
    if seen.inputs is None:
        terminal.show_note(f"The manifests are not used: {problem_of(seen)}")
        return _without_manifest(api, typed, damaged)
    named, desired = arguments.found_in(seen, typed), seen.inputs.desired
    guests = [want.name for want in desired.guests.values() if want.service == named.name]
    if named.name not in desired.guests and not guests:
        return _without_manifest(api, str(named.vmid or typed), damaged)
    name = named.name if named.name in desired.guests else arguments.only_guest(named.name, guests)
    try:
        _, backup = chosen_backup.read(
            settings, GuestName(name), at, ignores, only=only, view=partial(_admitted, damaged)
        )
    except CommandError as error:
        other = (
            f"To take any backup of its VMID, write {named.vmid or 'the VMID'} instead of {typed}."
        )
        raise CommandError(str(error), f"{error.remedy}\n{other}".strip()) from None
    return _source(backup, damaged)


def _admitted(damaged: Damaged, seen: CycleResult) -> CycleResult:
    assert seen.inputs is not None, "the cluster was read"
    return replace(seen, inputs=damaged.admitted_in(seen.inputs))


def _without_manifest(api: ProxmoxerApi, typed: str, damaged: Damaged) -> Source:
    until, only = damaged.until, damaged.only
    backups, gaps = _backups_of(api, typed, only)
    terminal.show_on_stderr(
        line(Span(f"Backups may be missing: {why}", Tone.WARN)) for why in gaps
    )
    if not backups:
        raise CommandError(
            f"qlop finds no backup of a guest {typed}{only and f' on the storage {only}'}.",
            f"If the guest was deleted, write its VMID. {_HIDDEN}",
        )
    if len(vmids := sorted({backup.vmid for backup in backups})) > 1:
        listed = ", ".join(map(str, vmids))
        raise CommandError(f"Several guests were called {typed}: {listed}.", "Write the VMID.")
    backups = damaged.admitted(backups)
    # Of two copies, the one on a backup server comes first.
    usable = sorted(
        (backup for backup in backups if backup.is_usable),
        key=lambda backup: (backup.taken_at, is_on_server(backup.volume)),
        reverse=True,
    )
    found = next((one for one in usable if until is None or one.taken_at <= until), None)
    passed = (
        one
        for one in backups
        if not one.is_usable and (until is None or one.taken_at <= until)
        if found is None or one.taken_at > found.taken_at
    )
    if (bad := max(passed, key=lambda one: one.taken_at, default=None)) is not None:
        why = no_key_text(bad.storage, bad.key) if bad.lacks_key else "it is damaged"
        text = f"The backup from {utc_text(bad.taken_at)} can't be used: {why}."
        terminal.show_on_stderr([line(Span(text, Tone.WARN))])
    if found is None:
        times = ", ".join(utc_text(one.taken_at) for one in usable[:LISTED_MAX])
        when = " from this time or before" if until is not None else ""
        raise CommandError(f"There is no usable backup{when}.", times and f"backups: {times}")
    age = age_text(datetime.now(UTC) - found.taken_at)
    shown = f"Backup: {utc_text(found.taken_at)} ({age} old), {found.volume}"
    terminal.show_on_stderr([line(shown)])
    call = read_calls.backup_config(found.node, found.volume)
    config = ask(api, call, partial(parse_archives.parse_backup_config, found.kind))
    terminal.show_note(
        f"The guest in this backup is called {name_in(config.options) or found.vmid}."
        " Check this name, because PVE reuses the VMIDs of deleted guests."
    )
    return _source(found, damaged)


def _backups_of(
    api: ProxmoxerApi, typed: str, only: str
) -> tuple[Sequence[Archive], Sequence[str]]:
    """Return the backups of a VMID or name, and why some may be missing."""
    rows, _ = ask(api, read_calls.resources(), reading_of("resources")(objects_of))
    status = ask(api, read_calls.cluster_status(), parse_resources.parse_cluster_status)
    overview, name = assemble.overview(rows, Known(status)), typed.casefold()
    typed_vmid = vmid_of(typed)
    vmids: set[VmId | None]
    if typed_vmid is not None:
        vmids = {typed_vmid}
    else:
        called = [row for row in rows if str(row.get("name")).casefold() == name]
        vmids = {parse_resources.vmid_in(row) for row in called}
    backups, gaps = list[Archive](), [why.reason for _, why in overview.unavailable(_BACKUP)]
    disabled = asyncio.run(disabled_storages.read(api))
    if isinstance(disabled, Known):
        gaps += map(disabled_text, sorted(disabled.value.keys() - {OF_THE_SYSTEM}))
    else:
        gaps.append(f"a storage may be disabled: {disabled.reason}")
    for store in (one for one in overview.stores(_BACKUP) if only in {"", one.storage}):
        parser = partial(
            parse_archives.parse_archives,
            node=store.node,
            storage=store.storage,
            verifies=store.plugin in VERIFYING,
        )
        calls = [
            read_calls.guest_backups(store.node, store.storage, vmid) for vmid in vmids if vmid
        ]
        try:
            for call in calls:
                backups += ask(api, call, parser)
            if not calls:  # A deleted guest has its name only in the notes of its backups.
                every = ask(api, read_calls.storage_backups(store.node, store.storage), parser)
                backups += (one for one in every if guest_name_in(one.notes).casefold() == name)
        except PortError as error:
            gaps.append(f"storage {store.storage}: {error}")
    checked = asyncio.run(encryption_keys.checked(api, tuple(backups)))
    # Without the keys, PVE still refuses a backup that it can't decrypt.
    return checked.value if isinstance(checked, Known) else backups, gaps
