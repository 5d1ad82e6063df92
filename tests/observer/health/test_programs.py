"""A check inside a guest fails only if the guest says so."""

import asyncio
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import AgentCheck, Answer, CommandCheck, Condition, QueryCheck, Reply
from qlop.model.reading import Known
from qlop.observer.health.ask import CheckRunner
from qlop.observer.health.checked_guest import CheckedGuest, without_logins
from qlop.observer.health.programs import Programs
from qlop.ports import ErrorKind, PortError
from tests import builders as b
from tests.observer.fake_cluster import VirtualClock
from tests.observer.health.test_monitor import HTTP, MonitorSetup

COMMAND, QUERY = CommandCheck(words=("pg_isready",)), QueryCheck(sql="SELECT 1")


async def after_ten_minutes(setup, result):
    async def call(call):
        setup.api.paths.append(call.path)
        if isinstance(result, PortError):
            raise result
        return result if call.path.endswith("exec-status") else {"pid": 7}

    setup.api.call = call
    async with setup.running():
        await asyncio.sleep(600)


def ended(status):
    return {"exited": 1, "exitcode": status, "out-data": "hunter2", "err-data": "hunter2"}


@pytest.mark.parametrize(
    ("result", "condition"),
    [
        (ended(0), Condition.HEALTHY),
        (ended(2), Condition.UNHEALTHY),
        (ended(124), Condition.UNHEALTHY),
        ({"exited": 0}, Condition.UNHEALTHY),
        (ended(127), Condition.UNKNOWN),
        (None, Condition.UNKNOWN),
        *((PortError(kind, "the agent is not running"), Condition.UNKNOWN) for kind in ErrorKind),
    ],
)
async def test_only_the_result_of_the_command_is_a_verdict(result, condition):
    setup = MonitorSetup(COMMAND)
    setup.monitor.allow_programs(None)

    await after_ten_minutes(setup, result)

    assert setup.condition() is condition
    assert "hunter2" not in repr(setup.health())


async def test_process_that_only_reads_runs_no_command():
    setup = MonitorSetup(COMMAND)

    await after_ten_minutes(setup, ended(0))

    assert (setup.condition(), setup.api.paths) == (Condition.UNKNOWN, [])


async def test_no_command_runs_in_a_guest_that_only_has_the_notes_of_ours():
    setup = MonitorSetup(COMMAND)
    setup.monitor.allow_programs(None)
    guest = setup.observed.guests[10001]
    other = replace(guest.config.value, hardware_id="another")
    setup.observed = b.observed(replace(guest, config=Known(other)))

    await after_ten_minutes(setup, ended(0))

    assert setup.api.paths == []


@pytest.mark.parametrize(
    ("kind", "check"), [(GuestKind.VM, QUERY), (GuestKind.CONTAINER, COMMAND)]
)
async def test_original_never_answers_for_its_copy(kind, check):
    logins = []
    runner = CheckRunner(None, None, probes=1, agents=1, secrets=None, copy_prober=None)
    runner.programs = Programs(VirtualClock(), logins.append)
    copy = CheckedGuest(
        vmid=10001,
        kind=kind,
        node=b.PVE1,
        checks=(check,),
        address="10.0.0.1",
        power=Power.RUNNING,
        runner=(b.PVE1, 900),
    )

    assert ((await runner.ask(copy, check)).reply, logins) == (Reply.NOT_SENT, [])
    assert without_logins((check, HTTP), kind) == (HTTP,)
    assert check in without_logins((check, AgentCheck()), kind)


async def test_recheck_waits_for_a_query_that_was_healthy(monkeypatch):
    replies = [Reply.GOOD, Reply.DECLINED]

    async def ask(*_):
        await asyncio.sleep(2)
        return Answer(reply=replies.pop(0))

    monkeypatch.setattr(CheckRunner, "ask", ask)
    setup = MonitorSetup(replace(QUERY, interval=timedelta(minutes=1)))
    async with setup.running():
        await asyncio.sleep(10)
        setup.monitor.recheck(frozenset({10001}))
        (before,), changes = setup.health().checks, setup.changes
        await asyncio.sleep(3)
        (after,) = setup.health().checks

    assert (before.is_awaited, before.is_declined) == (True, False)
    assert (after.is_awaited, after.is_declined) == (False, True)
    assert setup.changes == changes + 1
