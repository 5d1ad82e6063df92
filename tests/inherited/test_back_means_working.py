"""A guest of a dead node is back only when it works, and the end of its outage is sent."""

from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from qlop.model.status.guest_record import GuestRecords, State
from tests.inherited.restores import backups_of, lose_node, running
from tests.inherited.site import adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


@pytest.mark.parametrize("name", ["erp-app", "lis", "pacs"], ids=["backup", "replica", "shared"])
def test_vm_that_hangs_at_its_boot_is_not_back(tmp_path, name):
    spec = part(name)
    spec = replace(spec, guests=(replace(spec.guests[0], ha=False, node="pve2"),))
    with adopted(tmp_path, spec=spec) as site:
        lose_node(site, "pve2")
        for _ in range(300):
            if running(site, name):
                break
            site.wait(1)
        (guest,) = running(site, name)
        site.do(f"guest {guest.vmid} hang")
        saved = backups_of(site, guest.vmid)

        result = site.type("qlop restore --node pve2 --node-is-off --wait", fails=True)
        site.sleep_through(500)

        assert "0 of 1 services are back" in result
        assert not site.told("Resolved")
        assert site.told("--reset`")
        assert backups_of(site, guest.vmid) == saved


def test_failing_restore_is_sent_and_its_guest_stays_down(tmp_path):
    spec = part("erp-app")
    slow = {"bwlimit": "restore=100000"}
    storages = [replace(storage, options={**storage.options, **slow}) for storage in spec.storages]
    spec = replace(spec, storages=tuple(storages), guests=(replace(spec.guests[0], used_gib=5),))
    with adopted(tmp_path, spec=spec) as site, capture_logs():  # Each failure is a logged error.
        site.do("fault task-fails task=qmrestore seconds=30 times=9 text='wrong checksum'")
        lose_node(site, "pve2")

        for _ in range(40):
            site.wait(10)
            records = GuestRecords(site.view().status)
            assert {record.name: record.state for record in records}["erp-app"] is State.DOWN

        assert len(site.told("wrong checksum")) == 1
        assert not site.told("Resolved")


def test_alarm_of_an_unmanaged_guest_is_resolved_after_the_boot_of_its_node(tmp_path):
    with adopted(tmp_path, "pharmacy", "wiki") as site:
        site.type("qlop release wiki")
        site.manifest("wiki").unlink()
        site.push("Leave the wiki alone")
        site.in_gui("pharmacy", "PUT", "/config", startup="order=1,up=180")
        site.do("node pve3 down", wait_s=200)

        site.do("node pve3 up", wait_s=500)

        assert site.guest("wiki").is_running
        assert site.told("Resolved: Guest wiki")
