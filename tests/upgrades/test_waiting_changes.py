"""qlop takes over the pending values, the approvals and the saved plan of 1.1.0.

That release wrote a change at once, and only its reboot waited. Its guests:

- ``waiting`` and the container ``files`` have a pending value, and lists without slots.
- ``reverted`` has a pending value whose commit was reverted.
- ``approved`` has a pending value and an approved reboot, ``moved`` an approved VLAN.
- The plan gives ``planned`` and ``asking`` a rate limit and more memory. Only ``planned`` may reboot.
"""

import json
import shutil
import time
from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from qlop.cli.own_reads import read_cluster
from qlop.cli.settings import settings_file
from tests.e2e.served import Site
from tests.sandbox.startup.sandbox_patches import OFFSET
from tests.scenarios.channels import sent
from tests.upgrades import WRITTEN_BY
from tests.upgrades.test_guests import left_by

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs commands against a served cluster
STORED = WRITTEN_BY / "f3a1e4ef"
APPROVED, ASKING, MOVED, PLANNED, REVERTED, WAITING, FILES = range(10000, 10007)


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """Serve the site half an hour after it was stored, because approvals end."""
    saved = datetime.fromisoformat(json.loads((STORED / "plan.json").read_text())["made_at"])
    now = saved + timedelta(minutes=30)
    monkeypatch.setenv(OFFSET, repr(now.timestamp() - time.machine_time()))
    with left_by(STORED.name, tmp_path) as served:
        yield served


@pytest.fixture
def unapproved(site: Site) -> Site:
    site.journal.with_name("orders.sqlite3").unlink()
    return site


def changed(site: Site) -> set[int]:
    return {int(change.path.split("/")[4]) for change in site.cluster.changes}


def power_calls(site: Site) -> list[str]:
    return [one.path.split("/", 4)[4] for one in site.cluster.changes if "/status/" in one.path]


def test_upgrade_changes_no_guest_and_asks_for_the_same_approvals(unapproved: Site) -> None:
    applied = unapproved.qlop("apply")

    assert unapproved.cluster.changes == []
    guests = unapproved.cluster.world.guests.values()
    assert {one.vmid for one in guests if one.pending} == {APPROVED, REVERTED, WAITING, FILES}
    for approval in ("0b1eb163", "075b56db", "dc38f5e1", "1413aebb"):
        assert f"`qlop approve {approval}`" in applied.stdout


def test_stored_approvals_are_carried_out_once(site: Site) -> None:
    applied = site.qlop("apply")

    guests, sent = site.cluster.world.guests, [*site.cluster.changes]
    assert changed(site) == {APPROVED, MOVED}, applied.stdout
    assert power_calls(site) == [f"{APPROVED}/status/reboot"]
    assert (guests[APPROVED].config["memory"], guests[APPROVED].pending) == ("2048", {})
    assert "tag=30" in guests[MOVED].config["net0"]

    site.qlop("apply")

    assert site.cluster.changes == sent


def test_saved_plan_is_applied(unapproved: Site) -> None:
    shutil.copytree(STORED / "planned", unapproved.desired, dirs_exist_ok=True)

    applied = unapproved.qlop("apply", "--plan", str(STORED / "plan.json"))

    guests = unapproved.cluster.world.guests
    assert changed(unapproved) == {ASKING, PLANNED}, applied.stdout + applied.stderr[-2000:]
    assert power_calls(unapproved) == [f"{PLANNED}/status/reboot"], applied.stdout
    assert all("rate=50" in guests[vmid].config["net0"] for vmid in (ASKING, PLANNED))
    assert [guests[vmid].config["memory"] for vmid in (ASKING, PLANNED)] == ["1024", "2048"]
    assert "`qlop approve beea0013`" in applied.stdout
    assert guests[ASKING].pending == {}


def test_reverted_pending_value_is_a_problem_with_its_command(unapproved: Site) -> None:
    command = f"`qm set {REVERTED} --revert cores`"
    assert command in " ".join(unapproved.qlop("status").stdout.split())
    loaded = settings_file.load(
        file=unapproved.home / "qlop.yaml", environ=unapproved.environment, overrides={}
    )

    seen, _ = read_cluster.read(loaded.settings)

    found = sent(seen.status)
    assert any(command in " ".join(one.details) for one in found), [one.title for one in found]
