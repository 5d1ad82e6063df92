"""The daemon keeps a warning until it sees its end, and tells people about a full disk."""

import asyncio
import errno
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from qlop.adapters.state.store import StateStore
from qlop.adapters.system import disk
from qlop.model.status.status import BEFORE_FIRST_CYCLE
from qlop.model.units import GIB, MIB
from qlop.ports import ErrorKind, PortError
from qlop.upkeep.background import in_background
from qlop.upkeep.early_warnings.access_watch import PERIOD_S, AccessWatch
from qlop.upkeep.early_warnings.endpoints import Answer
from qlop.upkeep.own_files import OwnFiles
from tests.upkeep.early_warnings.site import DAY, NOW, Site, settings

REFUSED = PortError(ErrorKind.DENIED, "authentication failure", status=401)
SILENT = PortError(ErrorKind.TRANSIENT, "connection refused")


@pytest.fixture(autouse=True)
def space(monkeypatch):
    found = [10 * GIB, 20 * GIB]
    monkeypatch.setattr(disk, "free_and_total", lambda _: found)
    full = OSError(errno.ENOSPC, "No space left on device")
    monkeypatch.setattr(disk, "write_error", lambda _: None if found[0] else full)
    return found


@asynccontextmanager
async def watching(site, store=None, error_of=lambda _: None):
    async def ask(_, endpoint):
        return Answer(endpoint=endpoint, error=error_of(endpoint.port))

    watch = AccessWatch(
        settings=settings(),
        api=site.api,
        clock=site.clock,
        store=store or StateStore(Path("none")),
        on_change=str,
        ask=ask,
    )

    async def codes(after_s=PERIOD_S + 30):
        await asyncio.sleep(after_s)
        return [one.code for one in watch.added_to(BEFORE_FIRST_CYCLE, None).findings]

    watch.added_to(BEFORE_FIRST_CYCLE, None)
    async with in_background(watch.run()):
        yield codes


async def test_warning_survives_a_restart_and_failed_reads(tmp_path):
    site, store = Site(), StateStore(tmp_path, saves=True)
    site.user.expire = NOW + DAY
    async with watching(site, store) as codes:
        assert await codes(1) == ["token-expires"]
    site.user.expire = NOW - DAY

    async with watching(site, store) as codes:
        assert await codes(0) == await codes() == ["token-expires"]
        site.user.expire = 0
        assert await codes() == []


async def test_refused_endpoint_is_reported_until_it_works():
    errors = {2: REFUSED}
    async with watching(Site(), error_of=errors.get) as codes:
        assert await codes(5) == []
        errors[2] = SILENT
        assert await codes() == []
        errors[2] = REFUSED
        assert await codes() == ["endpoint-refused"]
        errors[2] = SILENT
        assert await codes() == ["endpoint-refused"]
        errors.clear()
        assert await codes() == []


async def test_low_space_does_not_come_and_go_at_its_limit(space):
    async with watching(Site()) as codes:
        for free_mib, is_low in ((1100, False), (1000, True), (1100, True), (2000, False)):
            space[0] = free_mib * MIB
            assert await codes() == ["own-disk-low"] * is_low


async def test_start_on_a_full_disk_is_told_once_and_goes_on_with_space(space):
    space[0], sent, failures = 0, [], ["no answer"]
    asyncio.get_running_loop().call_later(3600, space.reverse)

    async def send(_, message):
        if failures:
            return failures.pop()
        sent.append(message.kind)
        return ""

    async def wait_for(awaited):
        assert "disk is full" in awaited()
        await asyncio.sleep(4000)
        return not awaited()

    files = OwnFiles(settings(notify={"urls": "json://127.0.0.1"}), send, manages=True)
    assert await files.await_repair(wait_for)
    assert sent == ["failure", "success"]
