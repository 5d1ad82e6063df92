"""A copy that is killed at the end of each step repeats this step, on real machines."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from pvesim.real.network import Network, closed_network
from qlop.controller.moving_in import server_checks
from qlop.controller.moving_in.connections import Connections
from qlop.controller.moving_in.failure import CopyError
from qlop.controller.moving_in.server_copy import ServerCopy
from qlop.controller.moving_in.server_record import Request, ServerRecord, Step, Target
from tests.moving_in import old_server
from tests.moving_in.old_server import NEW, OLD, SPARE, Server, await_answer, is_active

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(900)]  # boots machines

REQUEST = Request(host=OLD, paths=("/srv",), units=("simrs.service",), spare_address=SPARE)
TARGET = Target(name="simrs", hardware_id="uuid:1", address=NEW, macs=("02:00:00:00:00:06",))


class KilledError(Exception):
    """The process has ended before it could save its next step."""


class Move:
    """Two machines, and the record that survives a kill."""

    def __init__(self, network: Network, folder: Path) -> None:
        self.old, self.new = (
            Server(network, "metal", OLD).machine,
            Server(network, "simrs", NEW).machine,
        )
        self.ssh = old_server.ssh_settings(folder, {OLD: self.old, NEW: self.new})
        for machine in (self.old, self.new):
            old_server.add_application(machine)
        self.new.sh("systemctl stop simrs")
        self.old.write("/srv/simrs/scan", "scan")
        self.kills: set[Step] = set()
        self.is_guest_off = False

    def check(self, request: Request) -> None:
        async def work() -> None:
            ways = Connections(self.ssh)
            try:
                machines = await ways.named_source(request), await ways.guest(TARGET)
                self.record, _ = await server_checks.checked_record(
                    request, TARGET, machines, "id"
                )
            finally:
                await ways.close()

        asyncio.run(work())

    def run(self, work: Callable[[ServerCopy], Awaitable[None]]) -> None:
        """Start a process again and again, until it is not killed."""

        async def process() -> None:
            copy = ServerCopy(
                record=self.record,
                connections=Connections(self.ssh),
                save=self._save,
                say=lambda _: None,
                check_allowed=lambda: None,
                is_guest_off=lambda: asyncio.sleep(0, self.is_guest_off),
            )
            try:
                await work(copy)
            finally:
                await copy.connections.close()

        while True:
            with contextlib.suppress(KilledError):
                return asyncio.run(process())
            assert not (is_active(self.old, "simrs") and is_active(self.new, "simrs"))
            assert not all(OLD in one.sh("ip -4 address") for one in (self.old, self.new))

    def _save(self, record: ServerRecord) -> None:
        if record.step is not self.record.step and self.record.step in self.kills:
            self.kills.remove(self.record.step)
            raise KilledError
        self.record = record


@pytest.fixture
def move(tmp_path: Path) -> Iterator[Move]:
    with closed_network() as network:
        yield Move(network, tmp_path)


async def healthy(address: str, _: timedelta) -> None:
    await_answer(address, "simrs")


async def unhealthy(*_: object) -> None:
    raise CopyError("unhealthy")


async def forward(copy: ServerCopy) -> None:
    if copy.record.step is Step.COPY_FILES:
        await copy.copy_files(1000)
    await copy.switch(healthy, timedelta())


def test_copy_and_undo_continue_after_a_kill_in_each_step(move: Move) -> None:
    for machine in (move.old, move.new):
        old_server.add_mariadb(machine)
        machine.sh("mariadb -e 'CREATE DATABASE lis CHARACTER SET latin2'")
    move.old.sh(
        "mariadb lis -e 'CREATE TABLE t SELECT * FROM seq_1_to_9; CREATE USER app@localhost; GRANT SELECT ON t TO app@localhost'"
    )
    before, move.kills = old_server.state(move.old), set(Step)
    with pytest.raises(CopyError, match="holds data, so nothing is copied: database lis"):
        move.check(REQUEST)
    move.new.sh("mariadb -e 'DROP DATABASE lis'")
    move.check(REQUEST)

    move.run(forward)
    assert (
        move.new.sh("mariadb -uapp lis -Ne 'SELECT count(*), @@character_set_database FROM t'")
        == "9\tlatin2\n"
    )
    assert move.new.read("/srv/simrs/scan") == "scan"

    move.run(ServerCopy.undo)
    await_answer(OLD, "metal")
    assert old_server.state(move.old) == before
    assert move.kills == {Step.REBOOT_GUEST}


def test_data_of_a_guest_in_service_is_never_given_up_without_a_person(move: Move) -> None:
    move.check(replace(REQUEST, spare_address=""))
    checked, move.record = move.record, replace(move.record, mounts=("/srv/pacs",))
    with pytest.raises(CopyError, match="/srv/pacs is no longer mounted"):
        move.run(forward)
    move.record = checked
    move.run(forward)
    done = move.record
    old_server.answer(NEW, "/admit")

    move.record = replace(done, step=Step.LAST_ROUND, is_used=False)  # From a backup of qlop.
    with pytest.raises(CopyError, match="out of date"):
        move.run(forward)
    move.record = replace(done, step=Step.SWITCH)  # Killed yesterday, while it watched the health.
    with pytest.raises(CopyError, match=r"^unhealthy$"):
        move.run(lambda copy: copy.switch(unhealthy, timedelta()))
    move.new.sh("systemctl stop ssh")
    with pytest.raises(CopyError, match="may still be in service"):
        move.run(ServerCopy.undo)
    assert not is_active(move.old, "simrs")
    assert move.new.read("/srv/simrs/admissions") == "simrs\n"

    move.is_guest_off = True
    move.run(ServerCopy.undo)
    await_answer(OLD, "metal")
