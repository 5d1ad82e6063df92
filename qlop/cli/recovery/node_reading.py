"""Read the cluster for a command about a failed node, also on a site that is only watched."""

from collections.abc import Callable, Collection
from dataclasses import replace

from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.store import StateStore
from qlop.cli import order_options
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_guests
from qlop.cycle.controller.checks_file import ChecksFileWatch
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.controller.watched_hardware import WatchedHardware
from qlop.model.ids import VmId
from qlop.model.messages.labels import Labels
from qlop.model.observed.listed_checks import guests_of
from qlop.model.plan.questions import Questions
from qlop.model.status.renamed_guests import labels_of


def read(
    settings: Settings,
    ask: Callable[[CycleResult], Questions],
    check: Callable[[CycleResult], object] = lambda _: None,
    health_of: Callable[[CycleResult], Collection[VmId]] = lambda _: (),
) -> CycleResult:
    """Return the state of the cluster with the answers to ``ask``. Nothing is changed.

    Without a journal, the records of the guests are those that a watcher has kept.
    """
    watched = WatchedHardware(StateStore(settings.journal.parent))
    entries = ChecksFileWatch(settings.checks_file).entries()

    def completed(seen: CycleResult) -> CycleResult:
        inputs = seen.inputs
        if inputs is None:
            return seen
        if seen.status.only_watches:  # A reading without manifests lacks the file of checks.
            listed = guests_of(entries, inputs.observed.guests)
            inputs = replace(inputs, observed=replace(inputs.observed, listed_checks=listed))
        if not inputs.history.has_seen_guests:
            inputs = watched.added_to(inputs)
        return replace(seen, inputs=inputs)

    seen = read_guests.read(
        settings,
        needs_risks=_has_unmanaged_guests,
        check=check,
        ask=lambda seen: ask(completed(seen)),
        health_of=lambda seen: health_of(completed(seen)),
    )
    return completed(seen)


def labels(seen: CycleResult, given: OrderOptions) -> Labels:
    """Return the names in PVE. A daemon also remembers those of the guests on an offline node."""
    return Labels({**labels_of(seen.status).guests, **order_options.labels_at(given).guests})


def _has_unmanaged_guests(seen: CycleResult) -> bool:
    """Return whether backups must be listed that no plan asks for."""
    assert seen.inputs is not None, "the cluster was read"
    records = seen.inputs.history.last_known
    for vmid, guest in seen.inputs.observed.guests.items():
        if not guest.template and (vmid not in records or records[vmid].replica is None):
            return True
    return False
