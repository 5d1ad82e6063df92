"""The restore of one guest names a dump that is newer than its backup, and can load it."""

from dataclasses import dataclass, field, replace
from datetime import timedelta

import pytest

from qlop.features.dumps.run import process, reachable_guest
from qlop.features.dumps.run.archive import Archive
from qlop.features.dumps.run.job import JobResult, Restore
from qlop.features.dumps.run.runner import DumpRunner
from qlop.model.features.dumps import DatabaseEngine, StoredDatabase
from qlop.model.verdict import held_in
from tests.features.dumps.site import RECIPIENTS
from tests.features.dumps.test_archive import BAD, dump
from tests.laws.recovery.clinic import RESTORE, Clinic, vm
from tests.simulated.pasted_block import block_in, paste

DUMP = f"""---
apiVersion: qlop/v1
kind: DatabaseDump
metadata: {{name: records}}
spec: {{service: db, engine: mariadb, schedule: "02:15", testOn: spare, to: {{directory: /mnt/dumps}},
  recipients: {{test: {RECIPIENTS[0]}, offline: {RECIPIENTS[1]}}}}}
"""
SETTINGS = "guest_ssh: {key_file: /key, known_hosts: /known}\ndumps: {key_file: /age}\n"


@dataclass
class Folder:
    """Stands for the process that reads and loads dumps. tests/e2e has the real one."""

    clinic: Clinic
    dumps: list = field(default_factory=list)
    loaded: list = field(default_factory=list)
    problem: str = ""

    def add(self, **changes):
        self.clinic.wait(3600)
        now = self.clinic.machine.now().replace(microsecond=0)
        self.dumps.append(replace(dump(0), began_at=now, **changes))

    async def do(self, job, _report):
        if self.problem.startswith("Their storage has not answered"):
            await self.clinic.machine.sleep(timedelta(days=1))
        if self.problem:
            return JobResult(archive=None, problem=self.problem)
        loads = [step.request.began_at for step in job.steps if isinstance(step, Restore)]
        self.loaded += loads
        return JobResult(archive=Archive(dumps=tuple(self.dumps)), note="It is kept." * len(loads))


@pytest.fixture
def folder(tmp_path, monkeypatch):
    async def address(*_):
        return "192.0.2.1"

    found = Folder(Clinic(tmp_path, vm() + vm("spare", more="") + DUMP))
    with (tmp_path / "qlop.yaml").open("a") as settings:
        settings.write(SETTINGS)
    monkeypatch.setattr(process, "run", found.do)
    monkeypatch.setitem(DumpRunner.__init__.__kwdefaults__, "do", found.do)
    monkeypatch.setattr(reachable_guest, "_own_address", address)
    found.add()
    found.clinic.days("monday")
    return found


def hold_in_the_daemon(clinic):
    holds = []

    async def course(cycles):
        await clinic.machine.sleep(timedelta(seconds=40))
        holds.append(held_in(cycles[-1].status.guest_named("db").verdict))

    clinic.machine.serve(course)
    return f"{holds[0].message} {holds[0].remedy}"


def test_hold_names_only_a_newer_verified_dump_and_its_remedy_loads_it(folder):
    clinic = folder.clinic
    clinic.do("guest 10000 destroy")
    assert "dumps records were not read" in clinic.qlop("explain db", None)
    folder.add(test=BAD)
    assert "dump" not in hold_in_the_daemon(clinic)
    folder.add()
    hold = hold_in_the_daemon(clinic)
    assert f"verified dump records from {folder.dumps[-1].began_at:%F %R} UTC" in hold

    done = clinic.follow(hold, "restore db --dumps", "--wait")

    assert "It is kept." in done
    assert (folder.loaded, clinic.in_use()[0]) == ([folder.dumps[-1].began_at], "monday")
    assert "restore db" not in clinic.qlop("status", None)


def test_second_run_names_the_order_that_still_loads_its_dump(folder):
    clinic = folder.clinic
    clinic.do("guest 10000 destroy"), folder.add()
    clinic.qlop("restore db --dumps --no-wait", None), clinic.qlop("apply", None)

    said = clinic.qlop("restore db --dumps", 1)

    assert (folder.loaded, "still has to load its dump" in said) == ([], True)
    assert "restore-dump" not in said


def test_hold_offers_no_option_that_would_leave_a_plain_dump_out(folder):
    folder.add(engine=DatabaseEngine.MYSQL)
    folder.clinic.do("guest 10000 destroy")

    hold = hold_in_the_daemon(folder.clinic)

    assert "has newer data" in hold
    assert "--dumps" not in hold


def test_newer_rows_that_stay_out_end_the_restore_with_3(folder):
    folder.add()
    folder.add(test=BAD)
    folder.clinic.do("guest 10000 destroy")

    held = folder.clinic.qlop(f"{RESTORE} --dumps", 3)

    assert "are left out" in held.partition("needs you:")[2]
    assert folder.loaded == [folder.dumps[-2].began_at]


@pytest.mark.parametrize(
    ("command", "code"),
    [
        (RESTORE, 0),
        (f"{RESTORE} --dumps", 3),
        ("restore --all --dumps --yes --old-servers-off --wait", 3),
    ],
)
def test_plain_dump_is_never_loaded_but_named_with_its_command(folder, command, code):
    database = StoredDatabase(name="lis", file=dump(0).accounts, rows={}, properties="")
    folder.add(engine=DatabaseEngine.MYSQL, databases=(database,))
    folder.clinic.do("guest 10000 destroy")

    said = folder.clinic.qlop(command, code)

    at = folder.dumps[-1].began_at.isoformat()
    assert "are left out. A dump at the plain level never replaces a database." in said
    assert f"`qlop restore-dump records --into db --at {at} --database lis --as lis_newer`" in said
    assert (folder.loaded, folder.clinic.in_use()[0]) == ([], "monday")


def test_dump_is_only_named_for_an_existing_guest_or_without_the_option(folder):
    clinic = folder.clinic
    folder.add()
    at = folder.dumps[-1].began_at.isoformat()
    command = f"`qlop restore-dump records --into db --at {at} --replace`"

    assert command in clinic.qlop("restore db --dumps", 1)
    assert command in clinic.qlop("restore db --dumps --swap --yes", 1)
    assert command in clinic.qlop("restore db --swap --dry-run", 2)
    clinic.do("guest 10000 destroy")
    assert command in clinic.qlop(RESTORE)
    assert folder.loaded == []


def test_restore_without_dumps_does_not_wait_for_a_dead_mount(folder):
    folder.clinic.do("guest 10000 destroy")
    folder.problem = "Their storage has not answered in 20 s."

    assert folder.problem in folder.clinic.qlop("restore db --no-wait")


def test_unreadable_dumps_stop_only_a_restore_that_wants_them(folder):
    folder.problem = "The NAS is not mounted."
    folder.clinic.do("guest 10000 destroy")

    assert "go on without --dumps" in folder.clinic.qlop(f"{RESTORE} --dumps", 1)
    assert folder.problem in folder.clinic.qlop(RESTORE)


@pytest.mark.parametrize("returns", [False, True])
def test_dump_for_a_dead_node_is_loaded_only_into_the_restored_guest(folder, returns):
    clinic, node = folder.clinic, folder.clinic.world.guests[10000].node
    folder.add()
    clinic.do(f"node {node} down")
    words = f"restore --node {node} --node-is-off --dumps"
    block = block_in(clinic.machine.run([*words.split(), "--no-wait"]).output)

    if returns:
        clinic.do(f"node {node} up", "guest 10000 start")
        clinic.machine.serve(lambda _: clinic.machine.sleep(timedelta(minutes=3)))
    else:
        paste(clinic.cluster, block, min(clinic.world.nodes.keys() - {node}))
        clinic.qlop(words)

    assert folder.loaded == ([] if returns else [folder.dumps[-1].began_at])
