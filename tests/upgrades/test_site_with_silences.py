"""A watcher and a managing daemon go on where 1.6.0 has stopped, and change no guest.

At both sites, ``qlop discover`` has written checks, and a note that the database of ``lis`` has none.
``erp-app`` is silenced for three days, and ``mail`` for an hour. Then both applications died.

At the watcher, pve1 is silenced too, and its container ``dns`` has crashed.

The managing daemon has adopted all guests, and has done this:

- It has suspended and silenced ``dns``, which a person has then shut down.
- It has asked about two reboots. That of ``pacs`` is refused, and that of ``lis`` has no answer.
- It has taken a snapshot of ``intranet`` for three days.
"""

import json
import re
from datetime import datetime
from pathlib import Path

import pytest

from tests.inherited.site import InheritedSite
from tests.inherited.test_application_proof import with_mail_server
from tests.inherited.test_discover import apps, checks_file
from tests.upgrades import WRITTEN_BY
from tests.upgrades.inherited_site import (
    before_upgrade,
    guests,
    headlines,
    lost_history,
    questions,
    volumes,
)

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon"), pytest.mark.timeout(240)]

WATCHER = WRITTEN_BY / "0e424060" / "watcher"
MANAGING = WRITTEN_BY / "0e424060" / "silenced"
SPEC = with_mail_server(apps("erp-app", "lis", "pacs", "mail", "intranet", "dns", "wiki"), "lis")
SILENCE_OF_MAIL_HAS_ENDED = datetime.fromisoformat("2026-11-30T02:20Z")


def orders(status: str) -> set[tuple[str, ...]]:
    keys = ("id", "kind", "by", "reason", "until")
    return {tuple(order[key] for key in keys) for order in json.loads(status)["orders"]}


def status_text(site: InheritedSite) -> str:
    return " ".join(site.type("qlop status").split())


@pytest.mark.parametrize("stored", [WATCHER, MANAGING], ids=["watcher", "managing"])
def test_silences_and_notes_of_databases_stay(tmp_path: Path, writes: list[str], stored: Path):
    with before_upgrade(tmp_path, stored, SPEC) as site:
        before = guests(site), volumes(site)
        writes.clear()

        site.start_daemon()
        site.sleep_through(660)

        given = orders((stored / "status.json").read_text())
        assert orders(site.type("qlop status --json")) == given
        assert lost_history(site, stored) == []
        assert checks_file(site).read_text() == (stored / "state/checks.yaml").read_text()
        assert "Applications checked: 4 of 6. Only the system: 2." in status_text(site)
        assert headlines(site) == []

        site.stop_daemon()
        site.sleep_through((SILENCE_OF_MAIL_HAS_ENDED - site.now()).total_seconds())
        site.start_daemon()
        site.sleep_through(240)

        assert re.findall(r"Guest (\S+)", " ".join(headlines(site))) == ["mail"]
        assert (writes, (guests(site), volumes(site))) == ([], before)


def test_stored_orders_and_questions_can_be_ended_by_their_ids(tmp_path: Path):
    asked = questions((MANAGING / "plan.txt").read_text())
    with before_upgrade(tmp_path, MANAGING, SPEC) as site:
        site.start_daemon()
        site.wait(60)
        assert asked.keys() == {"lis"}
        assert questions(site.type("qlop plan")) == asked

        site.type("qlop revoke f9ad0786 c069cc3d 7c588fce")
        site.sleep_through(240)

        assert site.told("Guest erp-app is unhealthy")
        assert "New zone files" not in site.type("qlop status --json")
        assert questions(site.type("qlop plan")).keys() == {"dns", "lis", "pacs"}


def test_note_of_a_database_decides_whether_an_application_is_checked(tmp_path: Path):
    with before_upgrade(tmp_path, WATCHER, SPEC) as site:
        note = "# qlop: unchecked database: vmid 106, port 3306\n"
        checks_file(site).write_text(checks_file(site).read_text().replace(note, ""))

        site.start_daemon()
        site.wait(120)

        assert "Applications checked: 5 of 6." in status_text(site)
