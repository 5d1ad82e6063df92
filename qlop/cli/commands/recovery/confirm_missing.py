"""``qlop confirm-missing``: confirm the list of guests that do not exist.

With a new journal, or one from a backup, qlop can't know whether a missing guest was deleted or
never existed. A person can.
"""

from collections.abc import Iterator
from datetime import timedelta
from typing import Annotated

import typer

from qlop.cli import options, order_options, read_cluster, terminal
from qlop.cli.commands.recovery.recreate import missing_guests
from qlop.cli.order_options import OrderOptions
from qlop.cli.recovery import journal_record
from qlop.cli.terminal import CommandError
from qlop.controller.cycle import CycleResult
from qlop.controller.prediction.preview import problem_of
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.existence import deleted_guests, journal_gap, missing_guest, possible_duplicate
from qlop.guests.existence.deleted_guests import DeletedGuest
from qlop.guests.ownership import ownership
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import ReplicaId
from qlop.model.local_time import utc_text
from qlop.model.orders import ConfirmMissing
from qlop.model.plan.questions import Questions
from qlop.model.verdict import Hold, held_in
from qlop.settings.settings import Settings
from qlop.text.line import Line, Span, Tone, line, table

CONFIRMED_FOR = timedelta(hours=1)
"""How long the daemon may take to read the order. The journal then keeps it permanently."""

WORD = "confirmed"


IgnoresUnreadable = Annotated[
    bool,
    typer.Option(
        "--ignore-unreadable",
        help="Also create guests that may have a backup which can't be read.",
    ),
]


def confirm_missing(
    *,
    ignores_unreadable: IgnoresUnreadable = False,
    yes: options.Yes = False,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Show the guests that do not exist, and confirm the list.

    You need this command once after qlop was reinstalled or restored from a backup, because qlop
    then can't tell a new guest from a lost one. After your confirmation, qlop creates the guests
    that have no backup. Guests that have a backup stay missing until you restore them or run `qlop
    recreate`.
    """
    result = _read(options.settings_of(given.config, given.overrides))
    assert result.source is not None, "_check has checked that the cluster was read"
    created = [*unconfirmed(result)]
    holds = [held.reason for one in result.status.subjects if (held := held_in(one.verdict))]
    is_needed = result.source.history.gap or Hold.JOURNAL_INCOMPLETE in holds
    if not created and not is_needed:
        terminal.say("Nothing to confirm: the journal is complete.")
        return options.CONVERGED
    builder = PlanBuilder(result.source)
    is_ignored = ignores_unreadable and builder.catalogue.is_searched
    if created and builder.catalogue.unanswered and not is_ignored:
        raise CommandError(
            f"Not all backups could be listed: {builder.catalogue.unanswered[0]}.",
            "repair the storage, and try again. To create the guests although they may have a backup"
            " there, add `--ignore-unreadable`.",
        )
    if created and (why := result.source.observed.past_tasks_error):
        raise CommandError(f"The tasks of qlop could not be read: {why}.", "try again")
    if created and (held := ownership.unread_hold(builder.ownership, "It may be on the list.")):
        raise CommandError(held.message, held.remedy)
    terminal.show_on_stderr(list_lines(result, created, ignores=ignores_unreadable))
    if not yes and not terminal.is_confirmed(
        WORD, f"Type {WORD} if the list is correct", flag="--yes"
    ):
        raise CommandError("Nothing was confirmed.")
    replicas = agreed(builder, created, ignores=ignores_unreadable)
    order = ConfirmMissing(
        **order_options.head(given, default=CONFIRMED_FOR),
        replicas=replicas,
        names=frozenset(want.name for want in created if want.replica in replicas),
        ignores_unreadable=ignores_unreadable or None,
    )
    return order_options.give([order], given, as_json=as_json)


def _read(settings: Settings) -> CycleResult:
    """Return the state of the cluster. A confirmation counts only for a gap that is recorded."""
    result = read_cluster.read_more(settings, _check, _questions)
    if not (result.plan and result.plan.seen and result.plan.seen.gap):
        return result
    terminal.show_note("qlop first records that its journal is incomplete.")
    journal_record.wait(settings, lambda history: bool(history.gap))
    result = read_cluster.read_more(settings, _check, _questions)
    if result.source is None or not result.source.history.gap:
        raise CommandError(
            "qlop has not recorded in time that its journal is incomplete. Nothing was confirmed.",
            "Run this command again. If the service qlop runs on this machine, first restart it"
            " with `systemctl restart qlop`, so that it checks its journal.",
        )
    return result


def _check(result: CycleResult) -> None:
    if problem := problem_of(result):
        raise CommandError(f"the list is not available now: {problem}")


def _questions(result: CycleResult) -> Questions:
    is_needed = any(unconfirmed(result))
    return Questions(vmid_uses=is_needed, archived=is_needed)


def agreed(
    builder: PlanBuilder, created: list[DesiredGuest], *, ignores: bool
) -> frozenset[ReplicaId]:
    """Return the guests that the list shows as new. The daemon may fail to read their backups."""
    return frozenset(
        want.replica
        for want in created
        if not want.has_data
        or not (want.replica in builder.catalogue.lost or _doubt(builder, want, ignores=ignores))
    )


def _doubt(builder: PlanBuilder, want: DesiredGuest, *, ignores: bool) -> str:
    return journal_gap.doubt(builder, want) if want.has_data and not ignores else ""


def unconfirmed(result: CycleResult) -> Iterator[DesiredGuest]:
    """Yield the wanted guests that do not exist and that the journal does not know."""
    assert result.source is not None, "callers have checked that the cluster was read"
    missing = missing_guests(result)
    vmids = {subject.name: subject.vmid for subject in result.status.subjects}
    for name, want in sorted(result.source.desired.guests.items()):
        if vmids.get(name) is None and name not in missing:
            yield want


def list_lines(
    result: CycleResult, created: list[DesiredGuest], *, ignores: bool = False
) -> list[Line]:
    """Return the guests that do not exist: which stay missing, and which qlop will create."""
    assert result.source is not None, "callers have checked that the cluster was read"
    builder = PlanBuilder(result.source)
    archived, unnamed = builder.catalogue.lost, deleted_guests.unnamed(builder)
    unlisted = [
        line(Span(f"{why[0].upper()}{why[1:]}. Look there yourself.", Tone.WARN))
        for why in (*builder.catalogue.unanswered, *builder.catalogue.unlisted)
    ]
    trace = "no backup under this name" if unnamed else "no trace of an earlier guest"
    rows = [
        (Span(name, Tone.STRONG), Span(held.message))
        for name, held in sorted(missing_guests(result).items())
    ]
    for want in created:
        backup = archived.get(want.replica)
        text = (
            f"{trace}: qlop will create it, empty"
            if backup is None
            else f"has a backup (VMID {backup.vmid}): stays missing until you restore it"
        )
        if order := missing_guest.recreation(builder, want):
            text = f"{order.by} has given it up: qlop will create it, empty"
        elif doubt := journal_gap.doubt(builder, want):
            is_held = _doubt(builder, want, ignores=ignores)
            result_text = (
                "Not created without --ignore-unreadable" if is_held else "Created, empty"
            )
            text = f"may have {doubt}. {result_text}."
        elif backup is None and (hint := deleted_guests.rename_hint(builder, want)):
            text = f"{text}. {hint}"
        if backup is None and (held := possible_duplicate.why_it_may_exist(builder, want)):
            text = f"{held.message} {held.remedy}"
        rows.append((Span(want.name, Tone.STRONG), Span(text)))
    return [
        line("These guests are in the manifests, but do not exist:"),
        *(table(rows, indent="  ") or [line("  none")]),
        *_unnamed_lines(unnamed),
        *unlisted,
        line(Span("If one of them ran before, restore it first.", Tone.WARN)),
    ]


def _unnamed_lines(unnamed: tuple[DeletedGuest, ...]) -> list[Line]:
    """Return the deleted guests that may be any of those in the list above."""
    if not unnamed:
        return []
    rows = [
        (
            Span(
                f"{'VM' if guest.kind is GuestKind.VM else 'container'} {guest.vmid}", Tone.STRONG
            ),
            Span(_known_text(guest)),
        )
        for guest in unnamed
    ]
    return [
        line("These guests of qlop were deleted. Each may be one of the guests above:"),
        *table(rows, indent="  "),
    ]


def _known_text(guest: DeletedGuest) -> str:
    facts = []
    if guest.cluster is not None:
        facts.append(f"{guest.name} of cluster {guest.cluster}, has a backup")
    if guest.started_at is not None:
        facts.append(f"last started by qlop at {utc_text(guest.started_at)}")
    return "; ".join(facts)
