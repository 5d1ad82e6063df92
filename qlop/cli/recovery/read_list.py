"""Read all backups of the guest or service that a person names."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial, reduce

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_cycle
from qlop.cli.own_reads import own_answers
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup
from qlop.features.backups.plan import backup_list, unmanaged_list
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import GuestBackups
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.status.cycle_result import CycleResult, problem_of
from qlop.model.status.guest_names import AmbiguousNameError, resolve
from qlop.model.status.guest_record import GuestRecords, awaits_adoption


def read(settings: Settings, name: str) -> tuple[CycleResult, list[GuestBackups]]:
    """Return the cluster, and the backups of each guest that ``name`` means.

    Raises:
        CommandError: if the cluster can't be read, or the name fits no guest or several.
    """
    declared: list[DesiredGuest] = []

    def check(seen: CycleResult) -> None:
        if not declared and _unmanaged(seen, name) is None:
            declared.extend(chosen_backup.guests_in(seen, name))

    def ask(seen: CycleResult) -> Questions:
        inputs, plan = _planned(seen)
        if guest := _unmanaged(seen, name):
            return unmanaged_list.questions(inputs, guest)
        check(seen)
        asked = (backup_list.questions(inputs, plan, want) for want in declared)
        return reduce(Questions.joined, asked)

    if seen := daemon_cycle.take(settings, name):
        check(seen)
        seen = _with_backups(settings, seen, declared, ask)
    if seen is None:
        from qlop.cli.own_reads import read_guests

        seen = read_guests.read(
            settings, check=check, ask=ask, needs_risks=lambda seen: _has_unmanaged(seen, declared)
        )
    inputs, _ = _planned(seen)
    if guest := _unmanaged(seen, name):
        record = GuestRecords(seen.status).with_vmid(guest.vmid)
        return seen, [unmanaged_list.backups_of(inputs, guest, record.backup if record else None)]
    return seen, [_of_declared(seen, want) for want in declared]


def _with_backups(
    settings: Settings,
    seen: CycleResult,
    declared: list[DesiredGuest],
    ask: Callable[[CycleResult], Questions],
) -> CycleResult | None:
    """Return a result of the daemon with new lists of backups, None if a list is missing."""
    inputs, _ = _planned(seen)
    read_lists = partial(own_answers.backup_lists, backup_list.to_search(inputs, declared))
    seen = own_answers.added_to(seen, settings, read_lists)
    while True:
        inputs, _ = _planned(seen)
        if inputs.observed.archives is None:
            return None
        unread = ask(seen).backup_contents.difference(inputs.observed.backup_contents)
        if not unread:
            return seen
        seen = own_answers.added_to(seen, settings, partial(own_answers.backup_contents, unread))


def _of_declared(seen: CycleResult, want: DesiredGuest) -> GuestBackups:
    backups = backup_list.backups_of(*_planned(seen), want)
    guest = seen.status.guest_named(want.name)
    if backups.hidden and not backups.hint and guest is not None:
        known = GuestRecords(seen.status).of(guest).backup
        return replace(backups, hint=unmanaged_list.newest_text(known))
    return backups


def _has_unmanaged(seen: CycleResult, declared: list[DesiredGuest]) -> bool:
    guests = (seen.status.guest_named(want.name) for want in declared)
    return not declared or any(map(awaits_adoption, guests))


def _planned(seen: CycleResult) -> tuple[PlanInput, Plan]:
    if seen.inputs is None or seen.plan is None or not seen.inputs.observed.nodes:
        raise CommandError(problem_of(seen))
    return seen.inputs, seen.plan


def _unmanaged(seen: CycleResult, name: str) -> ObservedGuest | None:
    inputs, plan = _planned(seen)
    try:
        vmid = resolve(name, inputs, plan).unmanaged_vmid
    except AmbiguousNameError as error:
        raise CommandError(str(error)) from None
    if vmid is None and seen.status.only_watches:
        raise CommandError(f"no guest or VMID {name}", "`qlop backups` shows all names")
    return inputs.observed.guests[vmid] if vmid is not None else None
