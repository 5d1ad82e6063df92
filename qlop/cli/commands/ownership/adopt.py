"""``qlop adopt`` and ``qlop release``: start and stop managing existing guests."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import arguments, options, order_options
from qlop.cli.client import fresh_manifests
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.ownership import leave, new_manifests, offer_checks, run_adoption
from qlop.cli.ownership.run_adoption import MarkOrder
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules import adopting
from qlop.cycle.command_rules.adopting import ORDERED_FOR, ManagedGuest
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.observer import ObserverCache
from qlop.cycle.planner import adopt_guest
from qlop.model.desired.patch import Wishes
from qlop.model.history.records import OURS, UNMANAGED
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.text import first_names
from qlop.model.orders.orders import Order, Release
from qlop.model.plan.preview import AdoptionPreview
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.verdict import held_in
from qlop.reporting.render.preview import adoption_document, adoption_lines

Names = Annotated[
    list[str] | None,
    typer.Argument(help="Guests, services or VMIDs.", show_default=False),
]
All = Annotated[bool, typer.Option("--all", help="All guests that a manifest names by VMID.")]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Only show what would be done.")]
Released = Annotated[list[str] | None, typer.Argument(help="Guests or VMIDs.", show_default=False)]
Leaving = Annotated[
    bool,
    typer.Option("--all", help="Leave qlop: release all guests, and change nothing afterwards."),
]


def adopt(
    names: Names = None,
    *,
    everything: All = False,
    dry_run: DryRun = False,
    notes: options.Notes = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Manage existing guests that match their manifests.

    qlop only adds its owner mark to each guest, as the last line of the notes. The guests keep
    running. With the setting `keep.write`, the daemon first commits a manifest for each named
    guest that has none.

    Exit codes: 0 all guests were adopted, 3 some guests were not adopted, because they differ from
    their manifests, or because these wait for a merge.
    """
    if not names and not everything:
        raise typer.BadParameter("name the guests, or use --all")
    settings = options.settings_of(given.config, given.overrides)
    fresh_manifests.refresh(settings.socket_file)
    names = [] if everything else names or []
    chosen, new, checked, cache = _adoptable(settings, names)
    unmerged: Collection[int] = ()
    if new:
        wishes = Wishes(notes=notes)
        unmerged = new_manifests.write(
            settings.socket_file, new, wishes, given.reason, dry_run=dry_run
        )
    if not dry_run and (written := [vmid for vmid in new if vmid not in unmerged]):
        vmids = [*(preview.vmid for preview in chosen), *written]
        chosen, new, checked, cache = _adoptable(settings, [*map(str, vmids)])
        if new:
            raise CommandError("the new manifests are not in force yet", "run this command again")
    if as_json:
        terminal.show_json([adoption_document(preview) for preview in chosen])
    elif chosen or not new:
        terminal.show(
            adoption_lines(chosen) or [line("no manifest has the VMID of an unmanaged guest")]
        )
    fitting = [preview for preview in chosen if preview.fits]
    is_complete = len(fitting) == len(chosen) and not unmerged
    outcome = options.CONVERGED if is_complete else options.HELD
    if dry_run or not fitting:
        return outcome
    orders = [
        adopting.order_for(preview, order_options.head(given, end, default=ORDERED_FOR))
        for preview in fitting
    ]
    order_options.deliver(orders, given)
    guests = {preview.vmid: preview.name for preview in fitting}
    waiting = await_marks(settings, guests, orders[0], cache, ("adopting", "adopted"))
    if guests.keys() - waiting - checked:
        offer_checks.advise(given.config)  # A question would stop a script at a terminal.
    return options.ERROR if waiting else outcome


def release(
    names: Released = None,
    *,
    everything: Leaving = False,
    yes: options.Yes = False,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Stop managing guests. They keep running, unchanged."""
    if bool(names) == everything:
        raise typer.BadParameter("name the guests, or use --all")
    if not names:
        return leave.release_all(given, yes=yes, as_json=as_json)
    settings = options.settings_of(given.config, given.overrides)
    seen, cache = read_cluster.read(settings, names=names)
    inputs, _ = read_cluster.complete(seen, cache)
    managed = adopting.managed_guests(inputs)
    chosen = adopting.to_release(managed, _resolved(seen, managed, names))
    orders = [
        Release(
            **order_options.head(given, end, default=ORDERED_FOR),
            vmid=guest.vmid,
            service=guest.service,
            index=guest.index,
            name=guest.name,
        )
        for guest in chosen
    ]
    order_options.deliver(orders, given)
    guests = {guest.vmid: guest.name for guest in chosen}
    waiting = await_marks(settings, guests, orders[0], cache, ("releasing", "released"))
    if as_json:
        terminal.show_json(
            [
                {
                    "guest": guest.name,
                    "service": guest.service,
                    "index": guest.index,
                    "vmid": guest.vmid,
                    "released": guest.vmid not in waiting,
                }
                for guest in chosen
            ]
        )
    return options.ERROR if waiting else options.CONVERGED


def await_marks(
    settings: Settings,
    names: Mapping[VmId, GuestName],
    order: Order,
    cache: ObserverCache,
    verb: tuple[str, str],
) -> frozenset[VmId]:
    """Have guests adopted or released, print the result, and return those that are not done yet.

    ``verb`` is the word for the work in progress, and for the finished work.
    """
    vmids = frozenset(names)
    is_release = isinstance(order, Release)

    def done(result: CycleResult) -> frozenset[VmId]:
        if result.inputs is None:
            return frozenset()
        managed = {guest.vmid for guest in adopting.managed_guests(result.inputs)}
        return vmids - managed if is_release else vmids & managed

    owner = UNMANAGED if is_release else OURS
    marks = MarkOrder(vmids=vmids, owner=owner, at=order.at, done=done, cache=cache)
    result = run_adoption.run(settings, marks, f"{verb[0]} guests")
    finished = [name for vmid, name in names.items() if vmid in result.done]
    waiting = [name for vmid, name in names.items() if vmid not in result.done]
    terminal.show_on_stderr(outcome_lines(verb[1], finished, waiting, result.last))
    return vmids - result.done


def _adoptable(
    settings: Settings, names: Sequence[str]
) -> tuple[list[AdoptionPreview], dict[VmId, str], set[VmId], ObserverCache]:
    """Return the named guests with a manifest, those without one, those with checks, and all data."""
    seen, cache = read_cluster.read(settings, names=names)
    inputs, _ = read_cluster.complete(seen, cache)
    previews = adopt_guest.adoption_previews(inputs)
    chosen, rest = adopting.choose(previews.values(), _resolved(seen, previews.values(), names))
    checked = {one.vmid for one in chosen if inputs.desired.services[one.service].all_checks}
    return chosen, adopting.without_manifest(inputs, rest, previews), checked, cache


def _resolved(
    seen: CycleResult, guests: Iterable[ManagedGuest | AdoptionPreview], names: Sequence[str]
) -> list[str]:
    """Return ``names`` in the form that ``choose`` knows. A removed guest is known by its VMID."""
    by_vmid: dict[VmId | None, str] = {guest.vmid: str(guest.vmid) for guest in guests}
    found = (arguments.found_in(seen, name) for name in names)
    return [
        typed if typed in by_vmid.values() else by_vmid.get(one.vmid, one.name)
        for typed, one in zip(names, found, strict=True)
    ]


def outcome_lines(
    verb: str, done: Sequence[str], waiting: Sequence[str], last: CycleResult | None
) -> list[Line]:
    """Return the guests that are done, and the reason for each that is not.

    ``last`` is the last observation of the cluster, None if there was none.
    """
    lines = [line(Span(f"{verb}: ", Tone.GOOD), first_names(done, 10))] if done else []
    verdicts = {subject.name: subject.verdict for subject in last.status.subjects} if last else {}
    for name in waiting:
        verdict = verdicts.get(GuestName(name))
        held = held_in(verdict) if verdict is not None else None
        reason = held.message if held else "the order stays in force; `qlop status --all` shows it"
        lines.append(line(Span(f"not {verb} yet: ", Tone.WARN), f"{name}: {reason}"))
    return lines
