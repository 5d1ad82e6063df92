"""A standby takes over only with the journal and the orders of its predecessor."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path

import pytest
from pydantic import ValidationError

from pvesim.cluster import Cluster
from qlop.adapters.journal import sqlite
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.journal.replica import EMPTY, Batch
from qlop.adapters.settings.settings import Settings
from qlop.adapters.state.copy import StateCopy
from qlop.adapters.state.store import StateStore
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import GuestsSeen
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Freeze
from qlop.ports import PortError
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import GitMirror
from qlop.upkeep.background import in_background
from qlop.upkeep.lease.peer_link import PeerLink, Receipt, Update
from qlop.upkeep.lease.standby import Standby
from tests.upkeep.lease.machines import PAIR, Machine, cluster_with_lease, set_lease
from tests.virtual_time import BEGAN, VirtualClock

pytestmark = pytest.mark.slow  # real files


def settings_of(home: Path, tokens: tuple[str, str], **changes: object) -> Settings:
    lease = {"lease_token_id": "root@pam!lease", "lease_token_secret": "s"}
    given = {
        "api": {"endpoints": "pve1", "token_id": tokens[0], "token_secret": "s"},
        "git": {"url": "/nowhere"},
        "journal": home / "journal",
        "standby": {"peer": "other", "peer_token_id": tokens[1], **lease},
    }
    return Settings.model_validate({**given, **changes})


class Host:
    """A machine with its files, and the process that runs on it."""

    def __init__(self, home: Path, cluster: Cluster, tokens: tuple[str, str]) -> None:
        home.mkdir()
        self.cluster, self.tokens, self.settings = cluster, tokens, settings_of(home, tokens)
        self.peer: Host | None = None

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[None]:
        """Run a process, and kill it at the end."""
        self.machine = Machine(self.cluster, standby_wait_s=30, pair=self.tokens)
        self.lease = self.machine.lease
        state = StateCopy(StateStore(self.settings.journal.parent, saves=True))
        self.standby = Standby(self.settings, self.lease, self._send, state)
        async with in_background(self.standby.run()), in_background(self.lease.run()):
            await asyncio.sleep(10)
            yield

    async def _send(self, update: Update) -> Receipt:
        return self.peer.standby.receive(update) if self.peer else Receipt(problem="no answer")

    def record(self, text: str) -> None:
        with contextlib.closing(sqlite.SqliteJournal(self.settings.journal)) as journal:
            journal.append(GuestsSeen(at=VirtualClock().now(), gap_confirmed_by=text))

    def freeze(self, by: str) -> None:
        until = BEGAN + timedelta(days=1)
        order = Freeze(id=OrderId(by), at=BEGAN, by=by, reason="", until=until)
        SqliteOrderBook(self.settings.orders_file).append(order)

    def known(self) -> list[str]:
        seen = (one for one in sqlite.read(self.settings.journal) if isinstance(one, GuestsSeen))
        with contextlib.closing(SqliteOrderBook(self.settings.orders_file)) as book:
            return [*(one.gap_confirmed_by for one in seen), *(one.by for one in book.records())]


@contextlib.asynccontextmanager
async def both(home: Path) -> AsyncIterator[tuple[Host, Host]]:
    """Yield the active daemon, and the standby that has started first."""
    cluster = cluster_with_lease()
    first, second = Host(home / "1", cluster, PAIR), Host(home / "2", cluster, PAIR[::-1])
    first.peer, second.peer = second, first
    first.record("old")
    async with second.running():
        assert "no copy of the journal" in second.lease.obstacle()
        yield first, second


async def test_standby_has_everything_up_to_the_last_change(tmp_path: Path) -> None:
    async with both(tmp_path) as (first, second):
        for letter in "abc":
            first.record(letter * 300_000)  # several batches
        async with first.running():
            assert first.standby.findings() == ()
            first.record("intended")
            first.freeze("ani")
            assert await first.lease.confirm() == ""
        known = first.known()
        first.record("never sent")
        await asyncio.sleep(40)
        assert (second.lease.obstacle(), second.known()) == ("", known)

        second.record("later")
        async with first.running():
            assert first.known() == second.known()
    assert len(sqlite.read(tmp_path / "1" / "journal.replaced")) == 6


@pytest.mark.parametrize("lost", ["journal", "orders"])
async def test_incomplete_copy_requires_a_person(tmp_path: Path, lost: str) -> None:
    async with both(tmp_path) as (first, second):
        async with first.running():
            first.peer = None
            (first.record if lost == "journal" else first.freeze)("lost")
            await asyncio.sleep(10)
            assert "no answer" in first.standby.findings()[0].message
            with pytest.raises(PortError, match="forced takeover is not needed"):
                second.standby.force("budi", BEGAN)
        set_lease(first.cluster, "free")
        await asyncio.sleep(60)
        assert f"copy of the {lost} is not complete" in second.lease.obstacle()

        second.standby.force("budi", BEGAN)
        await asyncio.sleep(5)
        assert (second.lease.obstacle(), second.known()[-1]) == ("", "budi")
    assert fold(sqlite.read(second.settings.journal)).gap


class SlowGitServer:
    """A fetch takes 20 seconds, and fails then if the server is down."""

    is_down = False

    async def follow(self, _commit):
        await asyncio.sleep(20)
        if self.is_down:
            raise GitError("no answer")


@pytest.fixture
def git_server(monkeypatch):
    server = SlowGitServer()
    monkeypatch.setattr(GitMirror, "follow", server.follow)
    return server


async def warnings_during(seconds, host):
    """Return the reasons of the warnings in each second. An empty one is a second without any."""
    seen = set()
    for _ in range(seconds):
        seen.add("".join(found.message.partition(": ")[2] for found in host.standby.findings()))
        await asyncio.sleep(1)
    return seen


@pytest.mark.usefixtures("git_server")
async def test_standby_is_ready_only_after_its_first_fetch(tmp_path):
    async with both(tmp_path) as (first, second), first.running():
        first.standby.commit = "aa"
        assert await warnings_during(20, first) == {"it has not fetched the manifests yet"}
        await asyncio.sleep(15)
        assert second.standby.commit == "aa"

        first.standby.commit = "bb"
        assert await warnings_during(40, first) == {""}, "an ordinary push warns nobody"
        assert second.standby.commit == "bb"


async def test_warning_stays_while_a_failed_fetch_is_tried_again(tmp_path, git_server):
    async with both(tmp_path) as (first, _), first.running():
        first.standby.commit = "aa"
        await asyncio.sleep(40)
        git_server.is_down, first.standby.commit = True, "bb"
        await asyncio.sleep(40)
        assert await warnings_during(100, first) == {"commit bb can't be fetched: no answer"}

        git_server.is_down = False
        await asyncio.sleep(40)
        assert first.standby.findings() == ()


async def test_deleted_journal_comes_back_from_the_standby(tmp_path: Path) -> None:
    async with both(tmp_path) as (first, second), first.running():
        first.settings.journal.unlink()
        await asyncio.sleep(50)

        assert (second.lease.obstacle(), first.known()) == ("", ["old"])


async def test_order_that_a_takeover_may_lose_is_reported(tmp_path: Path) -> None:
    async with both(tmp_path) as (first, _), first.running():
        first.machine.cut_until = 1000
        first.freeze("ani")
        await first.standby.confirm_orders()
        first.peer = None
        first.freeze("budi")
        with pytest.raises(PortError, match="Only this machine has them"):
            await first.standby.confirm_orders()


async def test_only_the_holder_can_replace_the_copy(tmp_path: Path) -> None:
    async with both(tmp_path) as (first, second), first.running():
        position, holder = sqlite.replica(second.settings.journal).position(), first.lease.process
        for process, tokens, after, rows in (
            ("restored-copy", PAIR, position, ()),
            (holder, (PAIR[0], "root@pam!typo"), position, ()),
            (holder, PAIR, EMPTY, ()),
            (holder, PAIR, position, ((1, "unreadable"),)),
        ):
            batches = {"journal": Batch(after=after, replaces=True, rows=rows)}
            update = Update(process=process, tokens=tokens, batches=batches)
            second.standby.receive(update)
            assert second.known() == ["old"]
        assert second.settings.standby is not None
        unsealed = Update(process=holder, tokens=PAIR, batches={})
        for body in (b"", unsealed.model_dump_json().encode()):
            assert PeerLink(second.settings.standby).answer(body, second.standby.receive) is None


def test_settings_require_git_and_three_tokens(tmp_path: Path) -> None:
    with pytest.raises(ValidationError, match="url is required"):
        settings_of(tmp_path, PAIR, git=None)
    with pytest.raises(ValidationError, match="three different tokens"):
        settings_of(tmp_path, (PAIR[0], PAIR[0]))
