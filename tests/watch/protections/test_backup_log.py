"""The log of a backup says what was saved, why not, and for how long silence is normal."""

from datetime import UTC, datetime, timedelta

import pytest

from qlop.adapters.pve.parsers.parse_protections.backup_log import parse_backup_log
from qlop.model.archives.backup_job import JobDefaults
from qlop.model.archives.retention import Retention
from qlop.model.reading import Known, Unknown
from qlop.watch.protections.plan.checks.backup_progress import longest_silence
from tests import builders

VM = "INFO: Starting Backup of VM 100 (qemu)"
CONTAINER = "INFO: Starting Backup of VM 101 (lxc)"


def log_of(*lines):
    return parse_backup_log([{"n": 1, "t": line} for line in lines]).value


def test_notes_are_no_options():
    log = log_of(
        "INFO: starting new backup job: vzdump 100 101 --storage nas --notes-template"
        " 'it'\\''s --storage 7 --quiet 1'"
    )
    assert (log.storage, log.named, log.is_scheduled) == ("nas", {100, 101}, False)


def test_error_of_a_container_has_the_reason_instead_of_the_command():
    log = log_of(
        *(VM, "WARN: unable to add notes", "INFO: Finished Backup of VM 100 (00:00:07)"),
        *(CONTAINER, "INFO: Error: backup owner check failed"),
        f"ERROR: Backup of VM 101 failed - command '{'word ' * 40}' failed: exit code 255",
    )
    assert log.saved == {100}
    assert log.errors == {101: "command failed: exit code 255 (Error: backup owner check failed)"}


def test_error_of_tar_is_the_reason():
    log = log_of(
        *(CONTAINER, "INFO: tar: /mnt/pve/nas/dump/x.tmp: Cannot open: Permission denied"),
        "INFO: tar: Error is not recoverable: exiting now",
        f"ERROR: Backup of VM 101 failed - command '{'word ' * 40}' failed: exit code 2",
    )
    assert "Cannot open: Permission denied" in log.errors[101]


def test_line_of_the_timer_is_progress_only_with_a_new_size():
    first = CONTAINER, "INFO: processed 1.2 GiB in 1m, uploaded 3 MiB"
    assert log_of(*first, "INFO: processed 1.2 GiB in 2m, uploaded 3 MiB").steps == 2
    assert log_of(*first, "INFO: processed 1.3 GiB in 2m, uploaded 3 MiB").steps == 3


@pytest.mark.parametrize(
    ("lines", "size_gib", "hours"),
    [
        ([VM], 32, 0.5),
        ([VM], 4000, 5.7),
        ([VM, "INFO: bandwidth limit: 100 KiB/s"], 32, 1.9),
        ([VM, "INFO: 100% (32.0 GiB of 32.0 GiB) in 2m"], 32, 6),
        ([VM, "INFO: Finished Backup of VM 100 (00:00:07)"], 32, 12),
        ([CONTAINER], 8, 6),
        ([CONTAINER], 100, 14.2),
    ],
)
def test_normal_silence_depends_on_the_phase_and_the_size(lines, size_gib, hours):
    guest = builders.guest(config=builders.config(disks=[builders.disk(size_gib=size_gib)]))
    assert round(longest_silence(log_of(*lines), guest) / timedelta(hours=1), 1) == hours


@pytest.mark.parametrize("hour", [1, 8], ids=["utc", "jakarta"])
def test_each_saved_guest_has_the_time_of_its_turn(hour):
    log = log_of(
        "INFO: Backup started at 2020-01-01 00:00:00",
        "INFO: Starting Backup of VM 99 (qemu)",
        f"INFO: Backup started at 2026-11-30 0{hour}:00:02",
        "ERROR: Backup of VM 99 failed - VM is locked (snapshot)",
        VM,
        f"INFO: Backup started at 2026-11-30 0{hour}:40:00",
        "INFO: archive file size: 1GB",
    )

    times = log.times(datetime(2026, 11, 30, 1, tzinfo=UTC), datetime(2026, 11, 30, 2, tzinfo=UTC))

    assert times == {100: datetime(2026, 11, 30, 1, 40, tzinfo=UTC)}


@pytest.mark.parametrize(
    ("first", "second", "minutes"),
    [("01:50", "03:05", [0, 20]), ("02:50", "02:05", [0, 0])],
    ids=["spring", "autumn"],
)
def test_change_of_the_clocks_moves_no_backup_out_of_its_task(first, second, minutes):
    began = datetime(2027, 3, 28, 0, 50, tzinfo=UTC)
    log = log_of(
        *(VM, f"INFO: Backup started at 2027-03-28 {first}:00", "INFO: archive file size: 1GB"),
        *(CONTAINER, f"INFO: Backup started at 2027-03-28 {second}:00"),
        "INFO: archive file size: 1GB",
    )

    times = log.times(began, began + timedelta(minutes=20))

    assert [times[100], times[101]] == [began + timedelta(minutes=one) for one in minutes]


def test_log_whose_file_is_gone_is_unknown():
    answer = [{"n": 1, "t": "unable to open file - No such file or directory"}]

    assert isinstance(parse_backup_log(answer), Unknown)


@pytest.mark.parametrize(
    ("line", "storage"),
    [
        ("INFO: starting new backup job: vzdump 100 --storage usb", "usb"),
        ("INFO: creating vzdump archive '/mnt/nas/dump/vzdump-qemu-100.vma'", "nas"),
        ("INFO: creating vzdump archive '/root/vzdump-qemu-100.vma'", ""),
        ("INFO: creating Proxmox Backup Server archive 'vm/100/2026-11-30T01:00:00Z'", "pbs"),
        ("INFO: sending archive to stdout", ""),
    ],
)
def test_log_has_one_storage(line, storage):
    def defaults(name, folder=""):
        return Known(JobDefaults(storage=name, folder=folder, keep=Retention(), removes=True))

    places = {
        ("pve2", ""): defaults("of-pve2"),
        ("pve1", "remote"): defaults("remote"),
        ("pve1", "usb"): Unknown("no answer"),
        ("pve1", "local"): defaults("local", "/var/lib/vz/dump"),
        ("pve1", "nas"): defaults("nas", "/mnt/nas/dump"),
        ("pve1", ""): defaults("pbs"),
    }

    log = log_of(line, VM, line, "INFO: Finished Backup of VM 100")

    assert log.storage_by("pve1", places) == storage
