"""Each view has the facts of a guest, whoever manages it."""

import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from qlop.reporting.render.page import uptime
from qlop.reporting.render.status.situation import situation_of
from tests.e2e.served import free_port
from tests.inherited.site import InheritedSite, adopted, part, set_up, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs the daemon

WATCHED_S = 300


@contextlib.contextmanager
def unmanaged(root: Path, *names: str) -> Iterator[InheritedSite]:
    """Yield a site whose daemon has watched all guests, and then adopted only the last one."""
    with set_up(root, part(*names)) as site:
        with (root / "qlop.yaml").open("a") as file:
            file.write(f"web: {{listen: '127.0.0.1:{free_port()}'}}\n")
        site.is_watched = True
        site.start_daemon()
        site.wait(WATCHED_S)
        site.stop_daemon()
        site.is_watched = False
        site.type(f"qlop import --vmid {site.guest(names[-1]).vmid} --cluster hospital --out .")
        site.start_daemon()
        site.type("qlop adopt --all")
        site.wait(60)
        yield site


@pytest.fixture(params=[watched, unmanaged, adopted])
def site(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[InheritedSite]:
    with request.param(tmp_path, "mail", "wiki") as entered:
        yield entered


def record_of(site: InheritedSite, name: str) -> dict:
    guests = json.loads(site.type("qlop status --json"))["all_guests"]
    return next(guest for guest in guests if guest["vmid"] == site.guest(name).vmid)


def test_explanation_of_a_hung_guest_begins_with_its_outage(site: InheritedSite) -> None:
    vmid = site.guest("mail").vmid
    site.wait(120)
    site.do(f"guest {vmid} hang", wait_s=500)

    for name in ("mail", vmid, f"'mail ({vmid})'"):
        first = site.type(f"qlop explain {name}").splitlines()[1]
        assert first.startswith("  Down: Guest mail")
        assert "does not answer" in first
    assert "running, down" in site.type("qlop status --all")
    assert [record_of(site, name)["state"] for name in ("mail", "wiki")] == ["down", "works"]
    assert re.search(r'guest_down\{guest="mail".*\} 1', site.view().metrics().decode())


def test_snapshots_follow_the_gui(site: InheritedSite) -> None:
    site.in_gui("mail", "DELETE", "/snapshot/before-upgrade")
    site.in_gui("wiki", "POST", "/snapshot", snapname="friday")
    site.wait(90)

    for name, snapshot in (("mail", "works"), ("wiki", "friday")):
        assert [*site.guest(name).snapshots] == [snapshot]
        assert [row["name"] for row in record_of(site, name)["snapshots"]] == [snapshot]
    assert re.search(r"mail.* works +95d", site.type("qlop status --all"))


def test_commands_have_backups_and_snapshots_also_without_a_daemon(site: InheritedSite) -> None:
    for flag in ("", "--fresh"):
        assert re.search(r"mail.* ago on nas", site.type(f"qlop backups {flag}"))
        assert "before-upgrade  taken" in site.type(f"qlop explain mail {flag}")
    listed = site.type("qlop backups mail")
    volume = f"nas:backup/vzdump-qemu-{site.guest('mail').vmid}"
    assert ("The newest known backup is from" if site.is_watched else volume) in listed

    site.type("qlop handbook --out book")

    inventory = (site.clone / "book/inventory.md").read_text()
    assert re.search(r"\| mail.*\| before-upgrade \(.*\); works \(", inventory)
    assert "found for 2 of 2 guests" in (site.clone / "book/monthly-report.md").read_text()


def test_two_guests_with_one_name_need_their_vmids(tmp_path: Path) -> None:
    with watched(tmp_path, "mail", "pbx") as site:
        vmid = site.guest("pbx").vmid
        site.in_gui("pbx", "PUT", "/config", name="mail")
        site.wait(60)

        for command in ("explain", "backups"):
            assert "fits several guests" in site.type(f"qlop {command} mail", fails=True)
            assert str(vmid) in site.type(f"qlop {command} 'mail ({vmid})'").splitlines()[0]
            assert "no guest" in site.type(f"qlop {command} 'fax ({vmid})'", fails=True)
        assert str(vmid) in site.type(f"qlop explain 'pbx ({vmid})'").splitlines()[0]


def test_adopted_guest_keeps_its_watched_time(tmp_path: Path) -> None:
    with unmanaged(tmp_path, "mail", "wiki") as site:
        view = site.view()
        situation = situation_of(view.status, view.inputs, now=view.now, is_old=False)

        up_s, _, down_s, _ = uptime.of_service(view, situation, "wiki")["days"][-1]

        assert WATCHED_S - 60 <= up_s <= WATCHED_S + 120
        assert down_s == 0


def test_monthly_report_of_a_watcher_has_the_outage(tmp_path: Path) -> None:
    with watched(tmp_path, "mail", "wiki") as site:
        site.do(f"guest {site.guest('wiki').vmid} crash", wait_s=330)
        site.stop_daemon()
        site.wait(23 * 3600)

        site.type("qlop handbook --out book")

        report = (site.clone / "book/monthly-report.md").read_text()
        assert re.search(r"1 of 2 services had outages:\*\* wiki .*\([56]min\)", report)


def test_firewall_that_only_reports_is_shown_as_a_risk(tmp_path):
    with adopted(tmp_path, "wiki", privileges=["FIREWALL"]) as site:
        site.add(
            "cluster",
            "networks: [{name: qlop, addresses: [10.10.10.10]}, {name: wards, addresses: [10.20.0.0/24]}]",
        )
        site.add("wiki", "allowFrom: [wards]")
        site.wait(120)

        safe = " ".join(site.type("qlop status").partition("SAFE?")[2].split())

        assert "The firewall blocks nobody for wiki: it only reports." in safe
