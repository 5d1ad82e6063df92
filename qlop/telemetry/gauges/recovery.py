"""The gauges of backups, restore tests and database dumps."""

from collections.abc import Callable, Iterator

from qlop.model.backup_status import BackupState, BackupStatus
from qlop.model.dump_status import DumpStatus
from qlop.model.history.load_tests import LOAD_TEST_FAILED
from qlop.model.history.restore_tests import RESTORE_TEST_FAILED
from qlop.model.status import Status
from qlop.telemetry.gauges.guests import GUEST, of_guests
from qlop.text.gauge import StatusGauge, counting, single, timestamp


def _backups(status: Status) -> Iterator[tuple[tuple[str, str], BackupStatus]]:
    services = {guest.name: guest.service for guest in status.subjects}
    for found in status.backups:
        if found.state is not BackupState.UNDECLARED:
            yield (found.guest, services.get(found.guest, "")), found


def _oldest_backup(status: Status) -> float:
    times = (found.newest_at for _, found in _backups(status))
    return timestamp(min(filter(None, times), default=None))


def _of_dumps(name: str, text: str, value: Callable[[DumpStatus], float]) -> StatusGauge:
    return StatusGauge(
        f"dump_{name}",
        text,
        ("dump",),
        lambda status: (((dump.name,), value(dump)) for dump in status.dumps),
    )


GAUGES = (
    counting(
        "guests_backup",
        "Guests, by the state of their newest backup. All are 0 if no manifest declares backups.",
        lambda status: (found.state for found in status.backups),
        state=BackupState,
    ),
    single(
        "backup_oldest_timestamp_seconds",
        "Time of the newest usable backup of the guest where it is the oldest; 0 if none.",
        _oldest_backup,
    ),
    single(
        "load_tests_failed",
        "Services whose present revision has failed its load test, or whose test is broken.",
        lambda status: sum(finding.code == LOAD_TEST_FAILED for finding in status.findings),
    ),
    single(
        "restore_tests_failed",
        "Guests whose last restore test has failed.",
        lambda status: sum(finding.code == RESTORE_TEST_FAILED for finding in status.findings),
    ),
    StatusGauge(
        "guest_backup_state",
        "Always 1, for each guest with declared backups; the label is the state of the newest one.",
        (*GUEST, "state"),
        lambda status: (((*labels, one.state.value), 1) for labels, one in _backups(status)),
    ),
    StatusGauge(
        "guest_backup_timestamp_seconds",
        "Time of the newest usable backup of a guest with declared backups; 0 if none.",
        GUEST,
        lambda status: ((labels, timestamp(one.newest_at)) for labels, one in _backups(status)),
    ),
    of_guests(
        "restore_test_failed",
        "1 for each guest whose last restore test has failed.",
        lambda guest: guest.has_failed_restore_test or None,
    ),
    _of_dumps(
        "verified_timestamp_seconds",
        "Time to which the newest verified dump restores the databases; 0 if none is known.",
        lambda dump: timestamp(dump.verified_at),
    ),
    _of_dumps(
        "max_data_loss_seconds",
        "`maxDataLoss` in the manifest of the dump.",
        lambda dump: dump.max_data_loss.total_seconds(),
    ),
    _of_dumps(
        "failed",
        "1 if the last dump or its test failed; `qlop dumps` says why.",
        lambda dump: bool(dump.problem),
    ),
    _of_dumps(
        "size_bytes",
        "Size of the newest dump.",
        lambda dump: dump.dumps[-1].size if dump.dumps else 0,
    ),
    _of_dumps(
        "duration_seconds",
        "How long the newest dump took, without its test.",
        lambda dump: dump.dumps[-1].duration.total_seconds() if dump.dumps else 0,
    ),
    _of_dumps(
        "missing_bytes",
        "Space that is missing for the next dump.",
        lambda dump: dump.missing_bytes,
    ),
)
