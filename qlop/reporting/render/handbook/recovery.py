"""Show the recovery objectives of services, and the proofs that they are met."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict
from datetime import timedelta

from qlop.features.survive.show.outlook import outlook_text
from qlop.model.archives import backup_job
from qlop.model.archives.retention import Retention
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.features.dumps import DesiredDump, LocalFolder
from qlop.model.features.restore_tests import RestoreTested, TestResult
from qlop.model.features.risks import RiskKind
from qlop.model.features.survive import SurviveState, SurviveStatus
from qlop.model.ids import ServiceName, VmId
from qlop.model.plan import copy_checks
from qlop.model.reading import Known
from qlop.model.text.duration import duration_text
from qlop.model.units import format_span
from qlop.reporting.render.handbook import cells
from qlop.reporting.render.handbook.facts import Facts

_FAULTS = {
    RiskKind.NO_RECENT_BACKUP: "backup is late",
    RiskKind.DAMAGED: "backup is damaged",
    RiskKind.BESIDE_BACKUP: "backups are on the same storage as the guest",
    RiskKind.SAME_NODE: "backups are only on the node of the guest",
}
_DOUBTFUL = frozenset(
    {BackupState.LATE, BackupState.DAMAGED, BackupState.SMALL, BackupState.NOT_VERIFIED}
)


def page(facts: Facts) -> Iterator[str]:
    """Yield the paragraphs of the page."""
    names = sorted(facts.desired.services)
    yield "## Objectives"
    yield "The manifests set these objectives. If one has no backup, the jobs of PVE are listed."
    yield objectives(facts, names)
    yield "## Proofs"
    yield "A restore test restores a backup on a closed network, starts it and checks it."
    yield proofs(facts, names)
    yield from failovers(facts, names)
    yield "## Database dumps"
    yield dumps(facts, names) or "The manifests declare no dumps."


def objectives(facts: Facts, names: Iterable[ServiceName]) -> str:
    """Return a table with the objectives and schedules of services."""
    return cells.table(
        ("Service", "Data loss at most (RPO)", "Restore within (RTO)", "Backup", "Restore test"),
        (_objectives(facts, facts.desired.services[name]) for name in names),
    )


def proofs(facts: Facts, names: Iterable[ServiceName]) -> str:
    """Return a table with the backups and restore tests of the guests of services."""
    desired = facts.desired
    guests = [desired.guests[guest] for name in names for guest in desired.services[name].guests]
    return cells.table(
        (
            "Guest",
            "Newest backup",
            "Last passed test",
            "Restore took",
            "Backup age then",
            "Problems",
        ),
        (
            [
                facts.label(want.name),
                _newest(facts, want),
                *_passed(facts, want),
                _problems(facts, want),
            ]
            for want in guests
        ),
    )


def failovers(facts: Facts, names: Sequence[ServiceName]) -> Iterator[str]:
    """Yield a section about the guests with ``survive``, ``ha`` or ``replication``, if any."""
    found = [one for one in facts.survive.values() if one.service in names]
    if found:
        yield "## A node dies"
        yield "`qlop status --all` shows the present state. `qlop history` lists each failover."
        yield cells.table(
            ("Guest", "Data loss at most", "State when this was written"),
            (
                [facts.label(one.guest), _strictest([one.data_loss_max]), _outlook(facts, one)]
                for one in found
            ),
        )


def _outlook(facts: Facts, one: SurviveStatus) -> str:
    """Return the result of a guest. Its limit replaces the age, which changes every minute."""
    now = facts.observed.taken_at
    if one.state is SurviveState.READY and one.copied_at:
        if one.data_loss_max is None:
            return cells.text(f"Its disks have copies on {', '.join(one.targets)}.")
        now = one.copied_at + one.data_loss_max
    return cells.text(outlook_text(one, now))


def dumps(facts: Facts, names: Sequence[ServiceName]) -> str:
    """Return a table with the database dumps of services, empty if they have none."""
    return cells.table(
        (
            "Dump",
            "Databases",
            "Schedule",
            "Stored in",
            "Data loss at most",
            "Newest verified dump",
        ),
        (_dump(facts, dump) for dump in dumps_of(facts, names)),
    )


def dumps_of(facts: Facts, names: Sequence[ServiceName]) -> list[DesiredDump]:
    """Return the dumps of these services."""
    guests = facts.desired.guests
    return [dump for dump in facts.desired.dumps if guests[dump.guest].service in names]


def is_proven(facts: Facts, want: DesiredGuest) -> bool:
    """Return whether the last completed restore test of a guest has passed."""
    tests = [test for test in tests_of(facts, want) if test.is_conclusive]
    return bool(tests) and tests[-1].result is TestResult.PASSED


def _objectives(facts: Facts, service: DesiredService) -> list[str]:
    tests = [test for test in facts.desired.restore_tests if service.name in test.services]
    losses, times = [test.data_loss_max for test in tests], [test.time_max for test in tests]
    backup = ""
    if (policy := service.backup) is not None:
        losses.append(policy.data_loss_max)
        times.append(policy.restore_time_max)
        backup = f"{policy.schedule.text} to {policy.storage}; {_kept(policy.keep)}"
    return [
        cells.services(facts, [service.name]),
        _strictest(losses),
        _strictest(times),
        cells.text(backup) or _jobs_of_pve(facts, service),
        cells.declared("; ".join(test.schedule.text for test in tests)),
    ]


def _jobs_of_pve(facts: Facts, service: DesiredService) -> str:
    if facts.jobs is None:
        return cells.unknown("the backup jobs could not be read")
    found = {
        f"{one.job.found.options.get(backup_job.SCHEDULE, '')} to {one.storage or 'a folder'}"
        f" (job {one.job.id})"
        + (f"; {_kept(one.keep.value)}" if isinstance(one.keep, Known) else "")
        for name in service.guests
        for one in facts.jobs.get(name, ())
    }
    return cells.text("; ".join(sorted(found))) or "**in no job**"


def lacks_job(facts: Facts, want: DesiredGuest) -> bool:
    """Return whether neither the manifest nor a job of PVE gives a guest regular backups."""
    is_declared = facts.desired.services[want.service].backup is not None
    return not is_declared and facts.jobs is not None and not facts.jobs.get(want.name)


def _strictest(limits: Iterable[timedelta | None]) -> str:
    limit = min(filter(None, limits), default=None)
    return format_span(limit) if limit else cells.NOT_DECLARED


def _kept(keep: Retention) -> str:
    rules = [f"{count} {rule}" for rule, count in asdict(keep).items() if count]
    return f"keeps {', '.join(rules) or 'all'}"


def tests_of(facts: Facts, want: DesiredGuest) -> Sequence[RestoreTested]:
    """Return the restore tests of a guest, the oldest first."""
    tests = facts.history.restore_tests.get(want.replica, ())
    return [copy_checks.as_proven(test, facts.desired) for test in tests]


def _newest(facts: Facts, want: DesiredGuest) -> str:
    """Return the date and the storage of the newest backup of a guest."""
    status, archives = facts.backups.get(want.name), facts.observed.archives
    if status is None or archives is None or want.name not in facts.managed:
        return cells.UNKNOWN
    unread = facts.unread_storages
    doubt = f"{', '.join(unread)} could not be read" if unread else ""
    if status.state is BackupState.UNKNOWN or (status.is_unread and not doubt):
        doubt = facts.local(status.message)
    if status.newest_at is None:
        return cells.unknown(doubt) if doubt else "**none found**"
    found = f"{facts.day(status.newest_at)} on {status.storage}"
    return cells.text(f"{found} ({doubt})" if doubt else found)


def _passed(facts: Facts, want: DesiredGuest) -> list[str]:
    for test in reversed(tests_of(facts, want)):
        if test.result is TestResult.PASSED:
            took = cells.UNKNOWN if test.took is None else duration_text(test.took)
            remark = " (only started)" if test.has_only_started else ""
            return [f"{facts.day(test.at)}{remark}", took, duration_text(test.age)]
    return ["**none recorded**", "", ""]


def _problems(facts: Facts, want: DesiredGuest) -> str:
    """Return the newest failed and incomplete test since the last proof, and bad backups."""
    later: dict[TestResult, str] = {}
    for test in tests_of(facts, want):
        result = "failed" if test.result is TestResult.FAILED else "not completed"
        later[test.result] = (
            f"**test of {facts.day(test.at)} {result}**: {cells.text(facts.local(test.message))}"
        )
        if test.result is TestResult.PASSED:
            later.clear()
    texts = [*later.values(), *(f"**{fault}**" for fault in backup_faults(facts, want))]
    status = facts.backups.get(want.name)
    if want.name in facts.managed and status is not None and status.left_out:
        texts.append(f"the backups leave out {cells.text(', '.join(status.left_out))}")
    return "; ".join(texts)


def backup_faults(facts: Facts, want: DesiredGuest) -> list[str]:
    """Return what is wrong with the backups of a guest, whichever job makes them."""
    if want.name not in facts.managed:
        return ["no managed guest found"]
    status = facts.backups.get(want.name)
    return faults_of(
        facts, facts.managed[want.name].vmid, status, has_job=not lacks_job(facts, want)
    )


def faults_of(
    facts: Facts, vmid: VmId, status: BackupStatus | None, *, has_job: bool
) -> list[str]:
    """Return the same for any guest that exists. A manager reads this, so it names no slot."""
    if status is None:
        return []
    faults = []
    if status.state in _DOUBTFUL:
        faults.append(f"backup is {status.state.value}")
    if status.newest_at is not None:
        faults += [text for kind, text in _FAULTS.items() if (vmid, kind) in facts.at_risk]
        if not has_job:
            faults.append("in no backup job")
    if status.missing_keys:
        faults.append("the encryption key of backups is missing")
    if status.left_out:
        faults.append("a disk or folder is in no backup")
    return list(dict.fromkeys(faults))


def _dump(facts: Facts, dump: DesiredDump) -> list[str]:
    to, verified = dump.to, facts.dumps_verified_at[dump.name]
    if isinstance(verified, Known):
        proof = facts.day(verified.value) if verified.value else "**none found**"
    else:
        proof = cells.unknown(verified.reason)
    return [
        dump.name,
        cells.text(f"{', '.join(dump.databases) or 'all'} ({dump.engine.value} in {dump.guest})"),
        cells.text(f"{dump.schedule.text}; {_kept(dump.keep)}"),
        cells.text(to.path if isinstance(to, LocalFolder) else f"{to.host}:{to.path}"),
        format_span(dump.max_data_loss),
        proof,
    ]
