"""Make the orders that back up a guest now."""

from collections.abc import Sequence
from datetime import timedelta

from qlop.cli import by_tag, options, order_options
from qlop.cli.client import daemon_cycle, fresh_manifests
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import own_answers
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup
from qlop.cycle.command_rules import order_check
from qlop.cycle.command_rules.tally import Result, Tally
from qlop.features.backups.plan import paused_container
from qlop.model.archives import backup_job
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName, StorageId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.observed import job_coverage
from qlop.model.observed.job_coverage import Coverage
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.orders import BackUp
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.status.cycle_result import CycleResult, problem_of
from qlop.model.subject import SubjectKind
from qlop.model.times.schedule import cron_line
from qlop.recovery import guest_in_use, restore_orders
from qlop.reporting.render.status.guest_rows import GuestRow

ORDERED_FOR = timedelta(days=1)
"""A backup that can't begin within this time needs a new order."""


def orders_for(name: str, storage: str, given: OrderOptions) -> list[BackUp]:
    """Return an order for each guest that ``name`` means.

    An empty storage is that of its manifest, else that of its backup job.

    Raises:
        CommandError: if a guest can't be backed up there now.
    """
    seen = _read(given, name)
    orders = [_order(seen, want, storage, given) for want in chosen_backup.guests_in(seen, name)]
    _tell_of_mode(seen, orders)
    return orders


def orders_for_tags(
    tags: Sequence[str], storage: str, given: OrderOptions
) -> tuple[list[BackUp], Tally]:
    """Return an order for each managed guest with one of the tags, and the tally of all.

    Raises:
        CommandError: if no such guest exists.
    """
    seen = _read(given)
    retired = [guest.name for guest in seen.status.subjects if guest.orphan]
    choice = by_tag.managed_guests(tags, given, retired=retired)

    def orders_of(guest: GuestRow) -> list[BackUp]:
        want = restore_orders.wanted_guest(seen, GuestName(guest.subject))
        return [_order(seen, want, storage, given)]

    orders, tally = by_tag.for_each(choice, orders_of)
    in_use = (guest for guest in choice.retired if guest.power is Power.RUNNING)
    tally.record((guest.subject for guest in (*choice.unmanaged, *in_use)), Result.LEFT_OUT)
    _tell_of_mode(seen, orders)
    return orders, tally


def _tell_of_mode(seen: CycleResult, orders: Sequence[BackUp]) -> None:
    """Name the containers that PVE pauses, and the guests whose manifest has another mode."""
    assert seen.inputs is not None, "the cluster was read"
    names = []
    observed = seen.inputs.observed
    for order in orders:
        policy = seen.inputs.desired.services[order.service].backup
        guest = observed.guests[order.vmid]
        if pause := paused_container.pause_text(observed, guest, order.storage):
            terminal.show_note(f"{order.name}: {pause}.")
        elif policy is not None and policy.mode is not BackupMode.SNAPSHOT:
            names.append(str(order.name))
    if names:
        keep = "keeps" if len(names) == 1 else "keep"
        terminal.show_note(
            f"This backup uses mode snapshot, so {', '.join(names)} {keep} running."
        )


def _read(given: OrderOptions, name: str = "") -> CycleResult:
    settings = options.settings_of(given.config, given.overrides)
    if seen := daemon_cycle.take(settings, name):  # It has the lists if a manifest needs them.
        return own_answers.added_to(seen, settings, own_answers.backup_jobs)
    from qlop.cli.own_reads import read_cluster

    fresh_manifests.refresh(settings.socket_file)
    asked = Questions(archives=True, objects=frozenset({SubjectKind.BACKUP_JOB}))
    seen = read_cluster.read_more(settings, _check, lambda _: asked)
    _check(seen)
    return seen


def _order(seen: CycleResult, want: DesiredGuest, storage: str, given: OrderOptions) -> BackUp:
    return BackUp(
        **order_options.head(given, default=ORDERED_FOR),
        service=want.service,
        index=want.index,
        name=want.name,
        storage=_storage(seen, want, StorageId(storage)),
        vmid=guest_in_use.existing(seen, want).vmid,
    )


def _check(seen: CycleResult) -> None:
    if problem := problem_of(seen):
        raise CommandError(f"No backup can be made now: {problem}")


def _storage(seen: CycleResult, want: DesiredGuest, chosen: StorageId) -> StorageId:
    """Return the storage for the backup of a guest.

    Raises:
        CommandError: if there is none, or if it can't take this backup.
    """
    assert seen.inputs is not None, "the cluster was read"
    if restore_orders.is_missing(seen, want.name):
        raise CommandError(
            f"{want.name} is missing.", f"to list its backups: qlop backups {want.name}"
        )
    observed, policy = seen.inputs.observed, seen.inputs.desired.services[want.service].backup
    guest = guest_in_use.existing(seen, want)
    storage = chosen or (policy.storage if policy else _storage_of_job(observed, want, guest))
    return order_check.check_storage(seen.inputs, want, guest.node, storage)


def _storage_of_job(
    observed: Observed, want: DesiredGuest, guest: ObservedGuest
) -> StorageId | None:
    """Return the storage to which the jobs of PVE save a guest, None unless it is exactly one.

    Raises:
        CommandError: if a job might delete an older backup earlier because of one more.
    """
    jobs = job_coverage.jobs_in(observed)
    found = (
        jobs.value.covering(guest.vmid, guest.node, guest.pool) if isinstance(jobs, Known) else ()
    )
    if len({one.storage for one in found}) != 1 or (storage := found[0].storage) is None:
        return None
    if counting := [one.job.id for one in found if not _has_room(one)]:
        raise CommandError(
            f"The job {counting[0]} of PVE saves {want.name} to {storage}. With one more backup"
            " there, its retention may delete an older one earlier.",
            str(
                Remedy(
                    "To accept that: ", command("qlop", "backup", want.name, "--storage", storage)
                )
            ),
        )
    return storage


def _has_room(coverage: Coverage) -> bool:
    """Return whether the history of a job reaches back as far with one more backup.

    A job that runs each day, and keeps backups by days or longer periods, fills these anyway.
    """
    if not isinstance(coverage.keep, Known):
        return False
    keep = coverage.keep.value
    cron = cron_line(coverage.job.found.options.get(backup_job.SCHEDULE, "")) or ""
    is_daily = cron.split()[2:] == ["*", "*", "*"]
    return keep.keeps_everything or (is_daily and not keep.last and not keep.hourly)
