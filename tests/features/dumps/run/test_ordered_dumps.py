"""An ordered dump replaces a database once. After that, only a person replaces it again."""

from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.features.dumps.plan import ordered_dump
from qlop.features.dumps.run.failure import LOAD_FAILED, FailedLoad
from qlop.features.dumps.run.load_record import OrderedLoads
from qlop.model.features.dumps import DumpTask
from qlop.model.orders.orders import Revoke
from tests import builders as b
from tests.features.dumps.plan.test_small import history
from tests.features.dumps.run.test_runner import ACCESS, DUMP, Site, ordered_site

pytestmark = pytest.mark.slow  # runs a simulated site

DONE = DumpTask(doing="", has_ended=True, note="The old database lis is kept as qlop_old.")


class TwoServers(Site):
    """The guest has a second DatabaseDump, called lab."""

    def source(self):
        found = super().source()
        other = next(one for one in type(DUMP.engine) if one is not DUMP.engine)
        dumps = (DUMP, replace(DUMP, name="lab", engine=other))
        return replace(found, desired=replace(found.desired, dumps=dumps))


def restarted(folder: Path, end: DumpTask) -> Site:
    """Return a new daemon, after an earlier one has written ``end``."""
    here = ordered_site(access=replace(ACCESS, locks=folder))
    OrderedLoads(folder).record(here.orders[0], DUMP.name).write(end)
    return here


async def test_dump_that_was_restored_before_a_restart_only_ends_its_order(tmp_path: Path) -> None:
    here = restarted(tmp_path, DONE)

    assert [name for name, _ in await here.after(30)] == ["TakeDump", "VerifyDump"]
    assert [type(one) for one in here.orders[1:]] == [Revoke]
    assert here.runner.statuses()[0].ordered == DONE


@pytest.mark.parametrize("is_damaged", [False, True])
async def test_swap_with_an_unknown_end_waits_for_a_person(
    tmp_path: Path, *, is_damaged: bool
) -> None:
    here = restarted(tmp_path, replace(DONE, problem="The restore was interrupted."))
    if is_damaged:
        OrderedLoads(tmp_path).record(here.orders[0], DUMP.name).path.write_text("{")

    assert await here.after(30) == []
    [status] = here.runner.statuses()
    assert status.ordered == replace(status.ordered, has_ended=True, problem=status.problem)
    assert "qlop does not restore this dump again by itself" in status.problem
    assert "qlop revoke o1" in status.problem
    assert here.orders[1:] == []


async def test_load_that_disconnects_clients_fails_only_three_times(tmp_path: Path) -> None:
    access, failed = (
        replace(ACCESS, locks=tmp_path),
        FailedLoad(f"{LOAD_FAILED}: the disk is full."),
    )
    here = ordered_site(access=access, problems=[*["access denied"] * 4, *[failed] * 9])

    assert [name for name, _ in await here.after(60)] == ["Restore"] * 7
    [status] = here.runner.statuses()
    assert status.ordered.has_ended
    assert "qlop stopped after 3 attempts" in status.problem
    assert f"{failed} qlop does not restore this dump again by itself" in status.problem
    assert await ordered_site(access=access).after(30) == []


async def test_order_ends_after_the_dump_of_each_server_and_none_is_restored_twice() -> None:
    one = ordered_site(problems=["", "access denied", "access denied"])
    order = replace(one.orders[0], more_dumps=(("lab", one.orders[0].dump_at),))
    here, restores, do = TwoServers(one.processes, orders=[order]), [], one.processes.do

    async def noted(job, report):
        if not any(hasattr(step, "request") for step in job.steps):
            return await do(replace(job, steps=()), report)
        restores.append((job.dump.name, len(here.orders)))
        return await do(job, report)

    async def paused(job, report):
        await one.processes.clock.sleep(timedelta(seconds=1))
        return await noted(job, report)

    here.runner.do = paused
    await here.after(10)

    assert restores == [(DUMP.name, 1), ("lab", 1), ("lab", 1), ("lab", 1)]
    assert [type(one) for one in here.orders[1:]] == [Revoke]


def test_database_in_two_ordered_dumps_comes_from_the_newer_one() -> None:
    here = ordered_site()
    [nightly] = here.processes.dumps
    [first] = nightly.databases
    nightly = replace(nightly, databases=(first, replace(first, name="mail")))
    hourly = replace(nightly, began_at=b.NOW, databases=(first,))
    order = replace(here.orders[0], more_dumps=(("hourly", b.NOW),))
    stored = {DUMP.name: [nightly], "hourly": [hourly]}

    assert ordered_dump.request(order, DUMP, stored).databases == (("mail", "mail"),)
    assert ordered_dump.request(order, replace(DUMP, name="hourly"), stored).databases == (
        (first.name, first.name),
    )
    assert "hourly is missing" in ordered_dump.request(order, DUMP, stored | {"hourly": []})


async def test_small_database_comes_from_its_own_dump_and_is_named_for_a_day() -> None:
    here, requests = ordered_site(), []
    earlier, newest = history({"lis": 50, "lab": 60}, {"lis": 70, "lab": 0})
    earlier, newest = (
        replace(one, began_at=b.NOW - timedelta(hours=hours))
        for one, hours in ((earlier, 9), (newest, 5))
    )
    here.processes.dumps = earlier, newest
    here.orders[0] = replace(here.orders[0], more_dumps=(("lis/lab", earlier.began_at),))
    here.runner.on_request = lambda request, _: requests.append(request)

    await here.after(5)

    [request] = requests
    assert (request.began_at, dict(request.earlier)) == (
        newest.began_at,
        {"lab": earlier.began_at},
    )
    assert {*request.databases} == {("lis", "lis"), ("lab", "lab")}
    assert [type(one) for one in here.orders[1:]] == [Revoke]
    assert "--database lab --replace" in here.runner.statuses()[0].left_out
    await here.after(24 * 60)
    assert here.runner.statuses()[0].left_out == ""
