"""The history folds routine backups, begins where people want, and never stops the cycles."""

import asyncio
import json
import re
import threading
from contextlib import closing
from dataclasses import replace
from datetime import datetime

import pytest
import typer

from qlop.adapters.journal import sqlite
from qlop.adapters.journal.sqlite import SqliteJournal
from qlop.cli.commands.state.history import history
from qlop.daemon.web import history_query, local_socket, queries
from qlop.daemon.wiring import assembly, features
from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.history import kept
from qlop.model.history.incident import Incident, IncidentKind
from qlop.model.history.records import Outcome
from qlop.model.text.line import plain
from qlop.reporting.render import history_folding
from tests.adapters.journal.records import at, finished, intended
from tests.adapters.journal.test_selection import DAY, backups, written
from tests.cli.daemon import served
from tests.cycle.controller.test_loop import LoopSetup
from tests.daemon.web.test_server import ask
from tests.daemon.web.views import VIEW, Obedient
from tests.planted_bugs import planted

pytestmark = pytest.mark.real


def night(day, end=None, **changed):
    made = intended(
        day * DAY, Verb.BACK_UP, fingerprint=str(day), expects=expect.SCHEDULED.of("1")
    )
    made = replace(made, **changed)
    return [made, replace(finished(day * DAY + 1, made), **end or {})]


WEEK = [record for day in range(7) for record in night(day)]


def view_of(records):
    status = replace(VIEW.status, zone="Asia/Jakarta")
    return replace(VIEW, now=at(7 * DAY), status=status, records=lambda *_: records, orders=tuple)


def test_routine_backups_are_one_line_of_text_and_stay_in_json():
    of_1_2 = night(7, expects={}, reason="there is no backup since 01:00 (0 1 * * *)")
    view = view_of([*WEEK, *of_1_2, *night(8, verb=Verb.DELETE_BACKUP, expects={})])

    assert ask("/history?as=text", view).text.count("\n") == 2
    document, lines = history_query.changes(view)
    assert re.search(
        "routine backups of simrs-1 until .*: 8 made, 1 deleted\n.*--all", plain(lines())
    )
    assert [one["ending"] for one in document()] == ["succeeded"] * 9
    assert ask("/full-history/simrs?as=text", view).text.count("succeeded") == 9


@pytest.mark.parametrize(
    "unusual",
    [
        pytest.param(night(7, {"outcome": Outcome.FAILED}), id="failed"),
        pytest.param(night(7, {"outcome": Outcome.UNKNOWN}), id="unknown"),
        pytest.param(night(7, {"message": "WARNINGS: 1"}), id="warning"),
        pytest.param(night(7, expects=expect.ORDER.of("1")), id="ordered"),
        pytest.param(night(7, expects={}), id="not-scheduled"),
        pytest.param(night(7)[:1], id="running"),
    ],
)
def test_unusual_backup_keeps_its_line(unusual):
    _, lines = history_query.changes(view_of([*WEEK, *unusual]))

    assert "7 made" in plain(lines())
    assert plain(lines()).count("back-up simrs-1") == 1


def test_daemon_makes_only_the_form_that_is_asked_for():
    def answer(query):
        return json.loads(ask(f"/history?{query}", view_of(WEEK)).text)

    both = answer("as=lines")

    assert all(both.values())
    assert answer("as=lines&only=lines") == both | {"document": None}
    assert answer("as=lines&only=document") == both | {"lines": []}
    with planted(history_folding.folded):
        assert answer("") == both["document"]


def test_second_attempt_keeps_its_line():
    again = [*night(-1, {"outcome": Outcome.FAILED}), *night(-1, attempt=2), *WEEK]

    assert "attempt 2: succeeded" in plain(history_query.changes(view_of(again))[1]())


@pytest.mark.parametrize(
    ("since", "count"),
    [
        ("3d", 3),
        ("yesterday", 1),
        ("2026-11-29", 2),
        ("2026-11-29T11:00", 2),
        ("2026-11-29T11:01", 1),
    ],
)
def test_since_is_read_in_the_zone_of_the_site(since, count):
    assert ask(f"/history/simrs/since/{since}", view_of(WEEK)).text.count('"ending"') == count


@pytest.mark.parametrize(
    ("since", "status", "text"),
    [
        ("soon", 400, "write friday"),
        ("2030-01-01", 400, "future"),
        ("1h", 200, "No changes since"),
    ],
)
def test_since_without_entries_says_why(since, status, text):
    answer = ask(f"/history/since/{since}?as=text", view_of(WEEK))

    assert answer.status == status
    assert text in answer.text


@pytest.mark.parametrize("since", [None, "1h"])
def test_mistyped_name_does_not_look_like_a_guest_without_changes(since):
    def text(name, **more):
        return plain(history_query.changes(replace(view_of([]), **more), name, since)[1]())

    assert re.search("no guest or service spkk.*\n.*spk", text("spkk"))
    assert text("spk").startswith("No changes")
    assert text("spk", inputs=None, plan=None) == text("spk")


def test_command_without_a_daemon_folds_and_selects(tmp_path, capsys):
    old = [replace(one, at=one.at.replace(year=2020)) for one in WEEK]
    (config := tmp_path / "qlop.yaml").write_text(f"journal: {written(tmp_path, old)}\n")

    history(config=config)
    assert "7 made" in capsys.readouterr().out
    history(config=config, since="2020-11-27T00:00Z", is_whole=True)
    assert capsys.readouterr().out.count("succeeded") == 4


def test_no_route_reads_the_journal_in_the_thread_of_the_cycles():
    threads = []
    view = replace(VIEW, records=lambda *_: threads.append(threading.current_thread()) or ())
    routes = [key[4:] for key in {**queries.ROUTES, **features.ROUTES} if key.startswith("GET")]
    for path in (*routes, "/page/changes?name=web-1"):
        ask(re.sub(r"\{.*?\}", "web-1", path.replace("{since}", "3d")), view)

    assert len(threads) >= 13
    assert threading.current_thread() not in threads


class SlowRead:
    """A read that ends only after a cycle."""

    def __init__(self, read):
        self.read, self.has_begun, self.may_end = read, threading.Event(), threading.Event()

    def __call__(self, *values):
        self.has_begun.set()
        assert threading.current_thread() is not threading.main_thread()
        self.may_end.wait()
        return self.read(*values)

    async def cycle_during(self, work):
        task = asyncio.ensure_future(work)
        try:
            assert await asyncio.to_thread(self.has_begun.wait, 60)
            result = await LoopSetup().setup.cycle_runner.cycle(read_manifests=True, act=False)
            assert result.plan is not None
            assert not task.done()
        finally:
            self.may_end.set()
        return await task


def test_cycle_runs_while_a_query_reads(tmp_path):
    slow, socket = SlowRead(VIEW.records), tmp_path / "qlop.sock"

    async def run():
        async with served(socket, Obedient(seen=replace(VIEW, records=slow))):
            query = asyncio.to_thread(local_socket.request, socket, "GET /history", b"", 60)
            return await slow.cycle_during(query)

    assert asyncio.run(run())[0] == 200


class OneDay:
    """A clock that ends the tidying when it waits for the next day."""

    def now(self):
        return at(110 * DAY) + kept.KEPT_FOR

    async def sleep(self, span):
        if span.days:
            raise EOFError


def test_cycle_runs_while_old_records_are_chosen(tmp_path):
    with closing(SqliteJournal(written(tmp_path, backups("db", range(120))))) as journal:
        slow = journal.outdated = SlowRead(journal.outdated)
        with pytest.raises(EOFError):
            asyncio.run(slow.cycle_during(assembly.tidy(journal, OneDay(), tmp_path / "orders")))

        assert journal.records() == backups("db", range(110, 120))


@pytest.mark.parametrize(
    ("span", "count"),
    [("until/3d", 4), ("since/5d/until/3d", 2), ("since/3d/until/2030-01-01", 3), ("until/9d", 0)],
)
def test_until_leaves_out_what_began_at_that_time_or_later(span, count):
    gaps = [Incident(kind=IncidentKind.GAP, at=at(day * DAY)) for day in range(7)]
    view = replace(view_of(WEEK), incidents=lambda: gaps)

    assert ask(f"/history/simrs/{span}", view).text.count('"ending"') == count
    assert len(json.loads(ask(f"/incidents/{span}", view).text)["incidents"]) == count


def test_span_without_entries_names_both_ends():
    text = ask("/history/since/30h/until/29h?as=text", view_of(WEEK)).text

    assert re.match("No changes since 2026-.* and before 2026-", text)
    assert "No changes yet" in ask("/history?as=text", view_of(())).text
    assert "no records" in ask("/history/since/20d/until/9d?as=text", view_of(WEEK)).text
    assert "--until soon" in ask("/history/until/soon", view_of(WEEK)).text


@pytest.mark.parametrize(
    ("age", "since", "first"),
    [(7, "7d", None), (7, "8d", 0), (500, "400d", None), (500, "401d", 100)],
)
def test_first_day_is_named_when_more_is_asked_for(age, since, first):
    _, lines = history_query.limits(replace(view_of(WEEK), now=at(age * DAY)), since)

    days = [] if first is None else [f"{at(first * DAY):%F}"]
    assert re.findall(r"history begins at (\S+)", plain(lines)) == days


def test_incidents_last_400_days_and_an_earlier_cut_is_named():
    now = at(400 * DAY)
    crash = Incident(kind=IncidentKind.CRASH, at=at(0), vmid=100)
    daily = [replace(crash, kind=IncidentKind.SNAPSHOT, at=at(day * DAY)) for day in range(400)]
    stored = kept.bounded([replace(crash, at=at(-1)), crash, *daily], now)
    view = replace(view_of(WEEK), now=now, incidents=lambda: stored)

    assert stored == (crash, *daily[200:])
    assert f"incidents before {at(200 * DAY):%F}" in plain(history_query.limits(view, "300d")[1])
    assert history_query.limits(view, "200d")[1] == []


def test_until_before_since_is_refused(tmp_path):
    (config := tmp_path / "qlop.yaml").write_text(f"journal: {written(tmp_path, WEEK)}\n")

    with pytest.raises(typer.BadParameter, match="--until must be later"):
        history(since="1d", until="2d", config=config)


@pytest.mark.parametrize(("apart", "reads"), [(0.5, 1), (1, 2), (3, 3)])
def test_page_reads_back_only_until_it_has_the_last_changes(tmp_path, apart, reads):
    records = backups("web-1", [step * apart for step in range(40)])
    path, asked = written(tmp_path, records), []
    view = replace(
        view_of(()),
        now=records[-1].at,
        records=lambda wanted: asked.append(wanted) or sqlite.read(path, wanted),
    )

    changes = json.loads(ask("/page/changes?name=web-1", view).text)["changes"]

    assert [datetime.fromisoformat(row["at"]) for row in changes] == [
        record.at for record in records[:-25:-2]
    ]
    assert len(asked) == reads
