"""Journals, orders and settings of earlier releases are read with all their content."""

import contextlib
import json
import re
import shutil
import sqlite3
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.adapters.journal import order_json, record_json
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.journal.sqlite import SqliteJournal
from qlop.cli.settings import settings_file
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceFile, SourceTree
from qlop.model.history.trial import TrialJudged
from qlop.model.orders.orders import kind_of
from tests.e2e.served import SECRET
from tests.upgrades import WRITTEN_BY


def rows(file: Path, table: str) -> list[str]:
    with contextlib.closing(sqlite3.connect(f"{file.as_uri()}?immutable=1", uri=True)) as db:
        return [body for (body,) in db.execute(f"SELECT body FROM {table} ORDER BY number")]


def check_nothing_is_lost(stored: list[str], again: list[str]) -> None:
    """Check that each stored value is still there when it is written again."""
    for pair in zip(stored, again, strict=True):
        old, new = (json.loads(comparable(text)) for text in pair)
        assert new.pop("format") >= old.pop("format")
        assert with_keys_of(old, new) == old


def comparable(text: str) -> str:
    """Return a row with today's spelling of times, and without a field that qlop ignores."""
    return re.sub(r',"is_by_qlop":\w+', "", text).replace('+00:00"', 'Z"')


def with_keys_of(old: object, new: object) -> object:
    if isinstance(old, dict) and isinstance(new, dict):
        return {key: with_keys_of(old[key], new.get(key)) for key in old}
    if isinstance(old, list) and isinstance(new, list):
        return [with_keys_of(*pair) for pair in zip(old, new, strict=True)]
    return new


@pytest.mark.parametrize(
    ("release", "newest_format", "count"),
    [
        ("ecd46e65", 1, 7),
        ("cdb9d628", 2, 100),
        ("f4ffbc83", 3, 13),
        ("a26d0037", 4, 16),
        ("a71be8c5", 4, 126),
        ("f3a1e4ef", 3, 102),
    ],
)
def test_journal_is_read_and_continued(
    release: str, newest_format: int, count: int, tmp_path: Path
) -> None:
    file = Path(shutil.copy(WRITTEN_BY / release / "journal.sqlite3", tmp_path))
    stored = rows(file, "record")
    assert max(json.loads(row)["format"] for row in stored) == newest_format

    with contextlib.closing(SqliteJournal(file)) as journal:
        records = [*journal.records()]
        journal.append(records[0])

    assert len(records) == count
    check_nothing_is_lost(stored, [*map(record_json.encode, records)])
    assert rows(file, "record")[:-1] == stored


def test_records_and_orders_of_disk_moves_are_read() -> None:
    state = WRITTEN_BY / "2211e33e" / "managing" / "state"
    records, orders = (
        rows(state / "journal.db", "record"),
        rows(state / "orders.sqlite3", "orders"),
    )

    newest = {row["verb"] for row in map(json.loads, records) if row["format"] == 7}

    assert newest == {"move-disk", "delete-old-disk", "grow-file-systems"}
    check_nothing_is_lost(
        records, [record_json.encode(record_json.decode(one)) for one in records]
    )
    check_nothing_is_lost(orders, [order_json.encode(order_json.decode(one)) for one in orders])


@pytest.mark.parametrize("release", ["cdb9d628", "a71be8c5"])
def test_orders_are_read(release: str, tmp_path: Path) -> None:
    file = Path(shutil.copy(WRITTEN_BY / release / "orders.sqlite3", tmp_path))

    with contextlib.closing(SqliteOrderBook(file)) as book:
        orders = book.records()

    assert [(kind_of(order).value, order.reason) for order in orders] == [
        ("adopt", ""),
        ("adopt", ""),
        ("approve", "agreed for db"),
        ("approve", "agreed for lab"),
        ("freeze", "audit"),
        ("revoke", ""),
        ("suspend", "vendor at work"),
    ]
    check_nothing_is_lost(rows(file, "orders"), [*map(order_json.encode, orders)])


@pytest.mark.parametrize("release", ["cdb9d628", "a71be8c5"])
def test_manifests_are_still_the_revision_that_was_tried(release: str) -> None:
    """With another fingerprint, qlop would try a change again that it had undone."""
    texts = {one.name: one.read_bytes() for one in (WRITTEN_BY / release / "manifests").iterdir()}
    files = [
        SourceFile(path=name, content=one, size_bytes=len(one)) for name, one in texts.items()
    ]
    records = map(record_json.decode, rows(WRITTEN_BY / release / "journal.sqlite3", "record"))

    desired = load(SourceTree(root="manifests", files=tuple(files))).desired

    (judged,) = [record for record in records if isinstance(record, TrialJudged)]
    assert (judged.service, judged.fingerprint) == ("db", desired.services["db"].fingerprint)


def settings_of(release: str, home: Path) -> settings_file.LoadedSettings:
    """Load the settings file, with all files that it names moved to ``home``."""
    text = (WRITTEN_BY / release / "qlop.yaml").read_text().replace("/srv/qlop", str(home))
    (home / "qlop.yaml").write_text(text)
    for name in ("api-token", "web-token", "pve-root-ca.pem", "ssh-key", "known_hosts"):
        (home / name).touch(mode=0o600)
        (home / name).write_text(f"{SECRET}\n")
    return settings_file.load(file=home / "qlop.yaml", environ={}, overrides={})


def test_settings_that_setup_wrote_are_read(tmp_path: Path) -> None:
    loaded = settings_of("a71be8c5", tmp_path)

    api = loaded.settings.api
    assert loaded.warnings == ()
    assert [one.authority for one in api.endpoints] == ["localhost:8006"]
    assert (api.token_id, api.ca_file) == ("qlop@pve!daemon", tmp_path / "pve-root-ca.pem")
    assert loaded.settings.desired_state == tmp_path / "desired-state"
    assert loaded.settings.journal == tmp_path / "state" / "journal.sqlite3"


def test_all_settings_of_cdb9d628_are_read(tmp_path: Path) -> None:
    loaded = settings_of("cdb9d628", tmp_path)

    found = loaded.settings
    assert loaded.warnings == ()
    assert (len(found.api.endpoints), found.api.timeout) == (2, timedelta(seconds=45))
    assert (found.ssh.hosts, found.ssh.port, found.ssh.user) == (("pve1", "pve2"), 2222, "reader")
    assert (found.orders, found.lease_file) == (tmp_path / "orders.sqlite3", tmp_path / "lease")
    assert (found.interval, found.web.listen.port) == (timedelta(seconds=90), 9651)
    assert found.web.token is not None
    assert (found.log.format.value, found.log.level.value) == ("json", "warning")
