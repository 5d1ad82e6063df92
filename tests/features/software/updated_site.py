"""A service before and after the update of its first guest."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.features.software import OsUpdates
from qlop.model.guest.guest_run import RunKind, RunState
from qlop.model.history.folds.fold import fold
from qlop.model.history.folds.software import run_id
from qlop.model.history.records import Outcome
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner import three_replicas as three
from tests.features.software.test_plans import OUTDATED, ended, record, site, window

FIRST = three.vmid(1)


def outdated(**options):
    """Return three replicas with updates to install, in an open window."""
    return site([OUTDATED] * 3, os_updates=OsUpdates(windows=window(0), **options))


def with_service(source, **fields):
    service = replace(source.desired.services[b.WEB], **fields)
    return replace(source, desired=replace(source.desired, services={b.WEB: service}))


def alone(source):
    """Return the service with only its first guest."""
    source = with_service(source, guests=("web-1",))
    desired = replace(source.desired, guests={"web-1": source.desired.guests["web-1"]})
    observed = replace(source.observed, guests={FIRST: source.observed.guests[FIRST]})
    return replace(source, desired=desired, observed=observed)


def with_first(source, **observations):
    """Return the input with other observations of the first guest."""
    observed = source.observed
    for name, value in observations.items():
        observed = replace(observed, **{name: {**getattr(observed, name), FIRST: value}})
    return replace(source, observed=observed)


def later(source, **time):
    return replace(source, now=b.NOW + timedelta(**time))


def installed(source, **result):
    """Return the input just after the update of the first guest, and the journal."""
    snapshot, update = planning.audited(source).on_guests
    has_failed = result.get("state") is RunState.FAILED
    run = ended(update, Outcome.FAILED if has_failed else Outcome.SUCCEEDED)
    journal = [*ended(snapshot, Outcome.SUCCEEDED), *run]
    last = record("1", RunKind.UPDATE, id=run_id(run[0]), changes=4, **result)
    snapshots = Known((three.snapshot(update.expects["snapshot"]),))
    guest = replace(source.observed.guests[FIRST], snapshots=snapshots)
    source = with_first(source, guests=guest, guest_runs=Known(OUTDATED | last))
    return replace(source, history=fold(journal)), journal


def judged(source, journal):
    """Return the input with the result of the update, and with the end of its trial."""
    for _ in range(2):
        journal = [*journal, *planning.audited(source).trial_results]
        source = replace(source, history=fold(journal))
    return source


def update_verdict(plan, name="web-1"):
    return plan.object_verdicts[f"os-updates/{name}"].verdict
