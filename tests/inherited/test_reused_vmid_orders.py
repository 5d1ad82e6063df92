"""An order is for its guest, and never for the next guest with the same VMID."""

import json
from datetime import timedelta

import pytest

from qlop.adapters.journal import order_json
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.cli import options
from tests.adapters.journal.test_silences import WRITTEN_BY_1_6
from tests.inherited.restores import backups_of
from tests.inherited.site import adopted, watched
from tests.inherited.test_silence import kinds_in_force

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

WITH_DISKS = {"with-local-disks": "1"}


def reuse_vmid(site, old, name):
    """Delete a VM and create another one at once, so that no observation lacks the VMID."""
    guest = site.guest(old)
    site.do(f"guest {guest.vmid} crash")
    del site.cluster.world.guests[guest.vmid]
    site.in_api("POST", f"/nodes/{guest.node}/qemu", vmid=str(guest.vmid), name=name, start="1")


def crash(site, name):
    site.sleep_through(60)
    site.forget_messages()
    site.do(f"guest {site.guest(name).vmid} crash", wait_s=240)


def silence_with_release_1_6(site, subject):
    times = {"at": site.now().isoformat(), "until": (site.now() + timedelta(14)).isoformat()}
    line = json.dumps(json.loads(WRITTEN_BY_1_6) | times | {"subject": f"guest/{subject}"})
    SqliteOrderBook(options.orders_of(site.root / "qlop.yaml", None)).append(
        order_json.decode(line)
    )


@pytest.mark.parametrize(
    ("enter", "name", "off_from"),
    [
        (watched, "payroll", None),
        (watched, "mail", "reuse"),
        (watched, "mail", "silence"),
        (adopted, "payroll", None),
        (adopted, "payroll", "reuse"),
    ],
)
def test_next_guest_with_the_vmid_is_not_silenced(tmp_path, enter, name, off_from):
    with enter(tmp_path, "mail", "wiki") as site:
        if off_from == "silence":
            site.stop_daemon()
        site.type("qlop silence mail --for 14d")
        if off_from == "reuse":
            site.stop_daemon()
        reuse_vmid(site, "mail", name)
        if off_from:
            site.start_daemon()
        crash(site, name)

        assert site.told("qm start 110")
        assert "Silenced" not in site.type("qlop explain 110")
        # The silence of a managed guest waits for its restore.
        assert kinds_in_force(site) == ([] if enter is watched else ["silence"])


@pytest.mark.parametrize(("enter", "subject"), [(watched, "mail (110)"), (adopted, "mail")])
def test_silence_of_release_1_6_follows_a_rename_but_not_the_vmid(tmp_path, enter, subject):
    with enter(tmp_path, "mail") as site:
        silence_with_release_1_6(site, subject)
        site.in_gui("mail", "PUT", "/config", name="post")
        crash(site, "post")
        assert site.titles("is not running") == []

        site.stop_daemon()
        reuse_vmid(site, site.cluster.world.guests[110].config["name"], "payroll")
        site.start_daemon()
        crash(site, "payroll")
        assert site.told("qm start 110")


def test_renamed_moved_and_edited_guests_stay_silenced(tmp_path):
    with watched(tmp_path, "erp-app", "wiki") as site:
        site.type("qlop silence erp-app wiki --for 1d")
        site.in_gui("erp-app", "PUT", "/config", name="post")
        site.in_gui("post", "POST", "/migrate", target="pve1", online="1", **WITH_DISKS)
        site.sleep_through(3600)
        site.in_gui("wiki", "PUT", "/config", net0="name=eth0,bridge=vmbr0")
        site.sleep_through(600)
        site.do("guest 121 crash")
        crash(site, "post")

        assert site.guest("post").node == "pve1"
        assert site.titles("is not running") == []
        assert kinds_in_force(site) == ["silence", "silence"]


def test_next_guest_with_the_name_and_the_vmid_has_no_accepted_risk(tmp_path):
    with watched(tmp_path, "mail") as site:
        site.do("guest 110 crash", wait_s=200)
        site.type("qlop accept mail stays-off -r unused")
        site.stop_daemon()
        del site.cluster.world.guests[110]
        site.in_api("POST", "/nodes/pve2/qemu", vmid="110", name="mail")
        site.start_daemon()
        site.sleep_through(60)

        assert kinds_in_force(site) == []
        assert "another guest has its VMID" in " ".join(site.type("qlop history").split())


def test_silence_of_a_suspension_does_not_cover_the_next_guest(tmp_path):
    with adopted(tmp_path, "mail") as site:
        site.type("qlop suspend mail --silence --for 14d")
        reuse_vmid(site, "mail", "payroll")
        crash(site, "payroll")

        assert site.told("qm start 110")


def test_guest_that_replaces_one_deleted_in_the_gui_is_not_silenced(tmp_path):
    with adopted(tmp_path, "mail") as site:
        site.type("qlop suspend mail --for 14d")
        site.type("qlop silence mail --for 14d")
        site.in_gui("mail", "POST", "/status/stop")
        site.in_gui("mail", "DELETE")
        site.in_api("POST", "/nodes/pve1/qemu", vmid="110", name="payroll", start="1")
        crash(site, "payroll")

        assert site.titles("Guest payroll (110) is not running")


def test_orders_that_change_a_guest_end_with_it(tmp_path):
    with adopted(tmp_path, "mail") as site:
        site.add("mail", "memory: 3GiB")
        site.wait(60)
        site.type(f"qlop approve mail --from {site.now() + timedelta(hours=5):%FT%TZ}")
        site.do("lock 110 backup")
        site.type("qlop backup mail --no-wait")
        assert kinds_in_force(site) == ["approve", "back-up"]
        site.stop_daemon()
        reuse_vmid(site, "mail", "mail")
        site.start_daemon()
        site.sleep_through(60)

        assert kinds_in_force(site) == []


def test_next_container_with_the_name_and_the_vmid_is_not_silenced(tmp_path):
    with watched(tmp_path, "wiki") as site:
        site.type("qlop silence wiki --for 14d")
        site.stop_daemon()
        site.in_gui("wiki", "POST", "/status/stop")
        site.in_gui("wiki", "POST", "/clone", newid="300", hostname="spare", full="1")
        site.sleep_through(600)
        site.in_gui("wiki", "DELETE")
        site.in_gui("spare", "POST", "/clone", newid="121", hostname="wiki", full="1")
        site.sleep_through(600)
        site.in_gui("wiki", "POST", "/status/start")
        site.start_daemon()
        crash(site, "wiki")

        assert site.titles("Guest wiki (121) is not running")


def test_outage_of_the_next_guest_is_sent_although_the_last_one_was_down(tmp_path):
    with watched(tmp_path, "mail") as site:
        site.do("guest 110 crash", wait_s=240)
        site.stop_daemon()
        reuse_vmid(site, "mail", "payroll")
        site.do("guest 110 crash")
        site.forget_messages()
        site.start_daemon()
        site.sleep_through(300)

        assert site.titles("Guest payroll (110) is not running")


@pytest.mark.parametrize(
    ("name", "restore"),
    [
        ("mail", "qmrestore {backup} {vmid}"),
        ("wiki", "pct restore {vmid} {backup} --storage local-lvm"),
    ],
)
@pytest.mark.parametrize("is_deleted", [False, True])
def test_restore_under_the_same_vmid_keeps_the_orders(tmp_path, name, restore, is_deleted):
    with watched(tmp_path, "mail", "wiki") as site:
        guest = site.guest(name)
        line = restore.format(backup=backups_of(site, guest.vmid)[-1].volid, vmid=guest.vmid)
        crash(site, name)
        site.type(f"qlop silence {name} --for 4h")
        site.type(f"qlop accept {name} stays-off -r unused")
        if is_deleted:
            site.in_gui(name, "DELETE")

        site.as_root(f"{line} --force 1 --bwlimit 30000", guest.node, wait_s=600)

        assert "silence" in kinds_in_force(site)
        assert is_deleted or "accept" in kinds_in_force(site)
        assert "another guest has its VMID" not in " ".join(site.type("qlop history").split())


def test_restore_does_not_send_the_outage_again(tmp_path):
    with watched(tmp_path, "mail") as site:
        backup = backups_of(site, 110)[-1].volid
        crash(site, "mail")

        site.as_root(f"qmrestore {backup} 110 --force 1 --bwlimit 3000", "pve2", wait_s=800)

        assert len(site.titles("is not running")) == 1
