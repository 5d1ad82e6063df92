"""A restore keeps the old database until the new one is proven, and loses no committed row."""

import asyncio
import contextlib
import os
import shutil
import signal
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.features.dumps.run import process, swap
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.job import Job, JobResult
from qlop.features.dumps.run.load_record import LoadRecord
from tests.e2e.served import wait_until
from tests.features.dumps import site
from tests.features.dumps.replacing.ward import (
    Ward,
    beside,
    clients,
    numbers,
)
from tests.features.dumps.site import Pair, folder_in
from tests.features.dumps.test_worker import worker

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(300),
]


def test_confirmed_rows_are_in_the_new_database_or_in_the_named_old_one(ward: Ward) -> None:
    live, during = ward.live, []
    with clients(live) as confirmed:
        note = ward.restore(report=lambda _: during.append(len(confirmed)))

    [kept] = beside(live)
    assert f"The old database ward is kept as {kept}." in note
    assert numbers(live) & {1, 2} == {1}
    assert {2, *confirmed} <= numbers(live) | numbers(live, kept)
    assert numbers(live, table="audit") == numbers(live)
    assert during[-1] - during[0] <= 3  # Each client may have had one answer on its way.
    assert live.sql("SELECT * FROM highest", "ward") == str(max(numbers(live)))


def test_connected_client_is_disconnected_and_named(ward: Ward) -> None:
    live = ward.live
    command = ["psql", "-XAtU", "admin", "ward"]
    if live.engine == "mariadb":
        command = ["mariadb", "-Nnu", "admin", "--skip-reconnect", "ward"]
    with subprocess.Popen(
        command, env=os.environ | dict(live.environment), text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
    ) as client:  # fmt: skip
        print("BEGIN; INSERT INTO reg VALUES (3); SELECT 'open';", file=client.stdin, flush=True)
        assert "open\n" in iter(client.stdout.readline, "")
        note = ward.restore()
        client.communicate("COMMIT;")

    assert "These clients were disconnected: admin@localhost." in note
    assert client.returncode != 0
    assert (numbers(live), numbers(live, *beside(live))) == ({1}, {2})


def test_account_that_only_reads_is_told_what_to_grant_and_to_take_back(dumped: Ward) -> None:
    guest, wanted = dumped.pair.source, [(dumped.dump.databases[0], "copy")]

    def restore() -> str:
        return guest.using(
            lambda one: site.restorer(dumped.root, dumped.dump, one).restore(wanted)
        )

    with pytest.raises(DumpError, match="lacks the privileges to restore") as refusal:
        restore()
    grant, revoke = str(refusal.value).split("`")[1::2]
    guest.server.sql(grant)
    restore()
    note = guest.using(lambda one: site.restorer(dumped.root, dumped.dump, one).revocation())
    assert numbers(guest.server, "copy") == {1}
    guest.server.sql(f"DROP DATABASE copy; {revoke}")

    assert revoke in note
    guest.using(lambda one: one.check_privileges(()))
    with pytest.raises(DumpError, match="lacks the privileges to restore"):
        restore()


def test_databases_of_two_dumps_are_replaced_together(ward: Ward, tmp_path: Path) -> None:
    live, pair = ward.live, Pair(source=ward.pair.test, test=ward.pair.test)
    shutil.copytree(ward.root, root := tmp_path / "dumps")
    live.sql("CREATE DATABASE bills")
    live.sql("CREATE TABLE reg (no int); INSERT INTO reg VALUES (7)", "bills")
    newest = pair.take(root, "bills")
    asyncio.run(folder_in(root).note_test(newest, ward.dump.test))
    live.sql("DELETE FROM reg", "bills")
    job = Ward(ward.pair, root, newest).job(tmp_path, LoadRecord(tmp_path / "record"))
    request = replace(
        job.steps[0].request,
        databases=(("bills", "bills"), ("ward", "ward")),
        earlier=(("ward", ward.dump.began_at),),
    )
    steps = (replace(job.steps[0], request=request),)

    assert asyncio.run(process.run(replace(job, steps=steps))).problem == ""
    assert (numbers(live), numbers(live, "bills")) == ({1}, {7})


def test_database_that_differs_from_the_dump_replaces_nothing(ward: Ward) -> None:
    [database] = ward.dump.databases
    wrong = replace(database, rows=dict.fromkeys(database.rows, (7, 7)))
    records = []

    with (
        clients(ward.live) as confirmed,
        pytest.raises(DumpError, match=r"no database was changed: .* instead of 7"),
    ):
        ward.restore(replace(ward.dump, databases=(wrong,)), record=records.append)

    assert {2, *confirmed} <= numbers(ward.live) == numbers(ward.live, table="audit")
    assert (beside(ward.live), records) == ([], [None])


def killed(job: Job, record: LoadRecord, step: str) -> JobResult:
    """Run a job, and kill it at a step. Without one, when it has recorded the start of its swap."""

    def report(text: str) -> None:
        if text.startswith(step or "putting"):
            number = worker()
            if not step:
                wait_until(record.path.exists)
            with contextlib.suppress(ProcessLookupError):
                os.kill(number, signal.SIGKILL)

    return asyncio.run(process.run(job, report))


@pytest.mark.parametrize("step", ["restoring ward", "putting", ""])
def test_killed_restore_leaves_a_whole_database_and_lets_clients_in(
    ward: Ward, tmp_path: Path, step: str
) -> None:
    live, record = ward.live, LoadRecord(tmp_path / "record")

    with clients(live) as confirmed:
        killed(ward.job(tmp_path, record), record, step)

    def is_whole() -> bool:
        with contextlib.suppress(AssertionError):
            return live.sql("SELECT * FROM highest", "ward").isdigit()
        return False

    wait_until(is_whole)
    kept = [one for one in beside(live) if swap.KEPT.fullmatch(one)]
    assert {2, *confirmed} <= numbers(live).union(*(numbers(live, one) for one in kept))
    assert numbers(live, table="audit") == numbers(live)
    assert bool(kept) == (1 in numbers(live))
    assert record.read() is not None or not kept


def test_order_creates_missing_accounts_with_the_offline_key_and_replaces_once(
    ward: Ward, tmp_path: Path
) -> None:
    live, record = ward.live, LoadRecord(tmp_path / "record")
    job = ward.job(tmp_path, record)

    result = asyncio.run(process.run(job))

    assert result.problem == ""
    assert (record.read().problem, record.read().note) == ("", result.note)
    if live.engine == "postgresql":
        assert live.sql("SET ROLE report; SELECT no FROM reg", "ward") == "1"
        assert live.sql("SELECT rolcanlogin FROM pg_roles WHERE rolname = 'report'") == "t"
    else:
        assert "SELECT ON `ward`.`reg`" in live.sql("SHOW GRANTS FOR report@localhost")

    live.sql("INSERT INTO reg VALUES (3)", "ward")
    record.write(None)
    assert "may be restored already" in asyncio.run(process.run(job)).problem
    assert numbers(live) == {1, 3}


def test_order_restores_a_membership_of_old_accounts_or_names_it(
    ward: Ward, tmp_path: Path
) -> None:
    live, is_mariadb = ward.live, ward.live.engine == "mariadb"
    user = "report@localhost" if is_mariadb else "report"
    default = f"SET DEFAULT ROLE {{}} FOR {user};" * is_mariadb
    show = (
        f"SHOW GRANTS FOR {user}" if is_mariadb else "SELECT pg_has_role('report', 'rd', 'USAGE')"
    )
    live.sql(f"CREATE ROLE rd; CREATE USER {user}; GRANT rd TO {user}; {default.format('rd')}")
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(tmp_path, "ward")
    before = live.sql(f"{show}; {default.format('NONE')} REVOKE rd FROM {user}")

    ordered = Ward(ward.pair, tmp_path, replace(dump, test=ward.dump.test))
    remedy = ordered.restore(ordered_at=dump.ended_at).partition("run: ")[2]

    assert live.sql(f"{remedy} {show}; DROP ROLE rd") == before
