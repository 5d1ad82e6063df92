"""Tasks, log lines, versions, permissions and backups are read."""

from datetime import UTC, datetime

import pytest

from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.parsers.upid import find_upid, parse_upid, vmid_of
from qlop.adapters.pve.versions import remark_on
from qlop.model.archives.archives import Verification
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, StorageId, Upid, VmId
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known, Unknown
from qlop.ports import Json
from tests.adapters.pve.fixture import known, payload

PVE1, NAS = NodeName("pve1"), StorageId("nas")
DESTROY = "UPID:pve1:00004A9A:000454E4:6B04FDD9:vzdestroy:202:root@pam!test:"


def test_upid_is_parsed() -> None:
    parts = parse_upid(DESTROY)

    assert parts is not None
    assert (parts.node, parts.verb, parts.vmid, parts.user) == (
        "pve1", "vzdestroy", 202, "root@pam!test",
    )  # fmt: skip
    assert parts.started_at == datetime.fromtimestamp(1795489241, tz=UTC)


@pytest.mark.parametrize("text", ["", "UPID:x", DESTROY[:-1], "UPID:-a:0:0:0:t:i:u:"])
def test_other_text_is_not_a_upid(text: str) -> None:
    assert parse_upid(text) is None


def test_upid_is_found_in_a_line_of_text() -> None:
    found = find_upid(f"end task {DESTROY} OK")

    assert found == parse_upid(DESTROY)
    assert find_upid("nothing here") is None


@pytest.mark.parametrize(
    ("text", "vmid"),
    [("100", 100), ("999999999", 999999999), ("99", None), ("0100", None), ("local", None)],
)
def test_vmid_is_a_number_from_100(text: str, vmid: int | None) -> None:
    assert vmid_of(text) == vmid


BACKUP: dict[str, Json] = {
    "volid": "nas:backup/vzdump-qemu-110-2026_11_24-05_00_00.vma.zst",
    "content": "backup",
    "subtype": "qemu",
    "ctime": 1795496400,
    "vmid": 110,
    "size": 4096,
}


@pytest.mark.parametrize(
    ("more", "verifies", "found"),
    [
        pytest.param({}, False, Verification.NOT_OFFERED, id="storage-that-does-not-verify"),
        pytest.param({}, True, Verification.PENDING, id="not-verified-yet"),
        pytest.param({"verification": {"state": "ok"}}, True, Verification.GOOD, id="verified"),
        pytest.param(
            {"verification": {"state": "failed"}}, True, Verification.FAILED, id="damaged"
        ),
        pytest.param(
            {"verification": {"state": "failed"}},
            False,
            Verification.FAILED,
            id="damaged-on-any-storage",
        ),
    ],
)
def test_verification_of_a_backup_is_read(
    more: dict[str, Json], *, verifies: bool, found: Verification
) -> None:
    row: dict[str, Json] = {**BACKUP, **more}

    (backup,) = known(parse.parse_backups([row], PVE1, NAS, verifies=verifies))

    assert backup.volume == BACKUP["volid"]
    assert (backup.kind, backup.node, backup.storage) == (GuestKind.VM, PVE1, NAS)
    assert backup.taken_at == datetime.fromtimestamp(1795496400, tz=UTC)
    assert backup.verification is found


@pytest.mark.parametrize("lacking", [{"subtype": "x"}, {"ctime": None}, {"content": "iso"}])
def test_backup_without_kind_or_time_is_left_out(lacking: dict[str, Json]) -> None:
    rows: Json = [{**BACKUP, **lacking}]

    assert known(parse.parse_backups(rows, PVE1, NAS, verifies=False)) == ()


@pytest.mark.parametrize("payload", [None, {}, "x"])
def test_invalid_list_of_backups_is_unknown(payload: Json) -> None:
    assert isinstance(parse.parse_backups(payload, PVE1, NAS, verifies=True), Unknown)


def test_tasks_are_sorted_newest_first() -> None:
    tasks = known(parse.parse_tasks(payload("tasks")))

    assert tasks == (
        ObservedTask(
            upid=Upid(DESTROY),
            node=NodeName("pve1"),
            verb="vzdestroy",
            vmid=VmId(202),
            user="root@pam!test",
            started_at=datetime.fromtimestamp(1795489241, tz=UTC),
            exit_status="OK",
            ended_at=datetime.fromtimestamp(1795489241, tz=UTC),
        ),
        ObservedTask(
            upid=Upid("UPID:pve1:00004A94:000454BD:6B04FDD9:vzdestroy:201:root@pam!test:"),
            node=NodeName("pve1"),
            verb="vzdestroy",
            vmid=VmId(201),
            user="root@pam!test",
            started_at=datetime.fromtimestamp(1795489241, tz=UTC),
            exit_status="OK",
            ended_at=datetime.fromtimestamp(1795489241, tz=UTC),
        ),
    )


@pytest.mark.parametrize(
    ("row", "exit_status"),
    [
        pytest.param({}, "", id="running-in-the-cluster-list"),
        pytest.param({"status": "RUNNING"}, "", id="running-in-a-node-list"),
        pytest.param({"endtime": 5, "status": "boom"}, "boom", id="failed"),
        pytest.param({"endtime": 5}, "unexpected status", id="ended-without-a-status"),
    ],
)
def test_exit_status_in_a_list_of_tasks_is_read(row: dict[str, Json], exit_status: str) -> None:
    (task,) = known(parse.parse_tasks([{"upid": DESTROY, **row}]))

    assert task.exit_status == exit_status


def test_task_without_a_valid_upid_is_left_out() -> None:
    assert parse.parse_tasks([{"upid": "x"}]) == Known(())


def test_invalid_list_of_tasks_is_unknown() -> None:
    assert parse.parse_tasks({}) == Unknown(
        "PVE's answer about the tasks is invalid: expected a list, got an object"
    )
    assert parse.parse_tasks([7, {"upid": []}]) == Known(())


@pytest.mark.parametrize(
    ("name", "status", "succeeded"),
    [
        ("task-status-running", None, False),
        ("task-status-warnings", "WARNINGS: 2", True),
        (
            "task-status-failed",
            "unable to create VM 110 - volume 'local:999/vm-999-disk-0.raw' does not exist",
            False,
        ),
    ],
)
def test_exit_status_of_a_task_is_read(name: str, status: str | None, *, succeeded: bool) -> None:
    read = known(parse.parse_exit_status(payload(name)))

    assert (read, parse.is_success(read or "")) == (status, succeeded)


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        (None, "expected an object, got null"),
        ({"status": "x"}, "'x' is neither running nor stopped"),
    ],
)
def test_invalid_task_status_is_unknown(answer: Json, reason: str) -> None:
    assert parse.parse_exit_status(answer) == Unknown(
        f"PVE's answer about the task's status is invalid: {reason}"
    )


def test_changed_guest_is_found_in_log_lines() -> None:
    lines = payload("log")
    assert isinstance(lines, list)
    messages = [str(line["msg"]) for line in lines if isinstance(line, dict)]

    assert [(text[:18], parse.changed_guest(text)) for text in messages] == [
        ("update VM 450: -de", 450),
        ("update VM 450: -me", 450),
        ("end task UPID:cl1:", 450),
        ("starting task UPID", None),
        ("end task UPID:cl1:", 450),
        ("starting task UPID", None),
        ("end task UPID:cl2:", 400),
        ("end task UPID:cl1:", 450),
    ]


def test_log_line_without_a_guest_changes_none() -> None:
    assert parse.changed_guest("starting cluster log") is None


def test_lines_of_a_task_log_are_read() -> None:
    assert known(parse.parse_task_log(payload("task-log")))[-1] == "TASK OK"
    assert isinstance(parse.parse_task_log([{"n": "x"}]), Unknown)


@pytest.mark.parametrize(
    ("answer", "reading"),
    [
        (payload("version"), Known((9, 1, 5))),
        ({"version": "8.2"}, Known((8, 2, 0))),
        ({"version": "new"}, Unknown("PVE's answer about the version is invalid: 'new'")),
        (None, Unknown("PVE's answer about the version is invalid: expected an object, got null")),
    ],
)
def test_version_is_read(answer: Json, reading: object) -> None:
    assert parse.parse_version(answer) == reading


@pytest.mark.parametrize(
    ("version", "remark"),
    [
        ((8, 1, 3), "PVE 8.1 is older than 8.2, the oldest supported version"),
        ((8, 2, 0), ""),
        ((9, 3, 1), ""),
        ((9, 4, 0), "PVE 9.4 is newer than 9.3, the newest version that qlop was tested with"),
        (
            (10, 0, 1),
            "PVE 10.0 is newer than 9.3, the newest supported version. Check for a newer qlop",
        ),
    ],
)
def test_unsupported_version_has_a_warning(version: tuple[int, int, int], remark: str) -> None:
    assert remark_on(version).partition(":")[0] == remark


def test_permissions_are_read() -> None:
    given = known(parse.parse_permissions(payload("permissions")))

    assert given["/access"] == {
        "Datastore.Allocate",
        "Datastore.AllocateSpace",
        "Datastore.AllocateTemplate",
        "Datastore.Audit",
    }
    assert isinstance(parse.parse_permissions({"/": 1}), Unknown)


@pytest.mark.parametrize(
    ("answer", "upid"), [(DESTROY, DESTROY), (None, None), ("done", None), (7, None)]
)
def test_upid_of_a_started_task_is_read(answer: Json, upid: str | None) -> None:
    assert parse.parse_dispatched(answer) == upid
