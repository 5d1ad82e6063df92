"""The last backup of a guest outlives its manifest, and the next guest with its VMID."""

import re

import pytest

from tests.inherited.restores import backups_of
from tests.inherited.site import adopted
from tests.inherited.test_disk_rollbacks import failing_actions
from tests.inherited.test_last_backup import limit_protections
from tests.inherited.test_life_of_guests import send

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

VMID = 104
WARNING = "will delete the last backup of erp-app"


def protected(site):
    return [backup.volid for backup in backups_of(site, VMID) if backup.protected]


def back_up(site, **params):
    before = {backup.volid for backup in backups_of(site, VMID)}
    path = f"/nodes/{site.cluster.world.guests[VMID].node}/vzdump"
    site.in_api("POST", path, vmid=str(VMID), storage="nas", remove="0", **params)
    site.sleep_through(120)
    (volume,) = {backup.volid for backup in backups_of(site, VMID)} - before
    return volume


def entries(site, volume):
    return " ".join(site.type("qlop history").split()).count(f"protect backup {volume}")


def test_forget_protects_the_backup_of_the_guest_once_although_the_answer_is_lost(tmp_path):
    with adopted(tmp_path, "erp-app", "dns", keeps=True) as site, failing_actions():
        last = back_up(site)
        site.do(f"guest {VMID} reuse crm by budi@pve", wait_s=90)
        back_up(site)
        assert last in site.type("qlop forget erp-app --dry-run")
        assert not protected(site)
        site.do("fault lose-answer route='PUT */content/*'")

        site.type("qlop forget erp-app --yes")
        site.sleep_through(600)

        assert (protected(site), entries(site, last)) == ([last], 1)
        assert "failed" not in site.type("qlop history")

        site.in_api("PUT", f"/nodes/pve1/storage/nas/content/{last}", protected="0")
        site.sleep_through(900)
        assert not protected(site)


def test_backup_is_protected_only_when_the_removal_is_pushed(tmp_path):
    with adopted(tmp_path, "erp-app", "dns") as site:
        last = back_up(site)
        site.in_gui("erp-app", "POST", "/status/stop")
        site.in_gui("erp-app", "DELETE")
        site.sleep_through(60)

        site.manifest("erp-app").unlink()
        site.sleep_through(120)
        assert not protected(site)

        site.push("Remove erp-app")
        site.sleep_through(120)
        assert (protected(site), entries(site, last)) == ([last], 1)


def test_forget_protects_the_backup_of_a_guest_that_is_a_template_now(tmp_path):
    with adopted(tmp_path, "erp-app", "dns", keeps=True) as site:
        last = back_up(site)
        site.in_gui("erp-app", "POST", "/status/stop")
        site.in_gui("erp-app", "POST", "/template")
        site.sleep_through(60)

        site.type("qlop forget erp-app --yes")
        site.sleep_through(120)

        assert protected(site) == [last]


def test_page_shows_the_command_and_after_a_refusal_the_status_warns_until_it_is_run(tmp_path):
    with adopted(tmp_path, "erp-app", "dns", keeps=True) as site, failing_actions():
        limit_protections(site, 1)
        older = back_up(site, protected="1")
        last = back_up(site)
        site.do(f"guest {VMID} reuse crm by budi@pve", wait_s=90)

        done = send(site, {"forget": "erp-app"}, send(site, {"forget": "erp-app"}))
        site.sleep_through(700)

        assert (bool(done["commit"]), protected(site)) == (True, [older])
        (command,) = re.findall("`(pvesh .+?)`", " ".join(done["notes"]))
        status = " ".join(site.type("qlop status --all").split())
        assert WARNING in status
        assert command in status
        assert site.told(WARNING)

        limit_protections(site, 5)
        site.as_root(command, wait_s=900)
        assert set(protected(site)) == {older, last}
        assert WARNING not in " ".join(site.type("qlop status --all").split())
