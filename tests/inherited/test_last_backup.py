"""The last backup of a removed guest is protected before qlop destroys the guest."""

import contextlib

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_disk_rollbacks import failing_actions

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

VMID = 121
PAST_GRACE_S = 1500


def backups(site):
    volumes = site.cluster.world.volumes.values()
    return [volume for volume in volumes if volume.content == "backup" and volume.vmid == VMID]


def protected(site):
    return [backup.volid for backup in backups(site) if backup.protected]


def exists(site):
    return VMID in site.cluster.world.guests


def back_up(site, **params):
    before = {backup.volid for backup in backups(site)}
    node = site.cluster.world.guests[VMID].node
    site.in_api(
        "POST", f"/nodes/{node}/vzdump", vmid=str(VMID), storage="nas", remove="0", **params
    )
    site.sleep_through(30)
    (volume,) = {backup.volid for backup in backups(site)} - before
    return volume


def limit_protections(site, count):
    site.in_api("PUT", "/storage/nas", **{"max-protected-backups": str(count)})


@contextlib.contextmanager
def removed(root, need):
    with adopted(root, "wiki", "dns") as site:
        site.add("cluster", f"policy: {{prune: {{mode: destroy, grace: 20m, backup: {need}}}}}")
        site.manifest("wiki").unlink()
        site.push("Remove wiki")
        site.sleep_through(300)
        assert not site.guest("wiki").is_running
        yield site


@pytest.mark.parametrize("need", ["required", "notNeeded"])
def test_last_backup_is_protected_and_the_history_says_how_to_free_it(tmp_path, need):
    with removed(tmp_path, need) as site:
        back_up(site)
        last = back_up(site)
        assert not protected(site)

        site.sleep_through(PAST_GRACE_S)

        assert (exists(site), protected(site)) == (False, [last])
        history = " ".join(site.type("qlop history").split())
        assert history.count(f"protect backup {last}") == 1
        assert "Change Protection" in history
        assert not site.told("protect")


def test_refused_protection_keeps_the_guest_until_the_remedy_is_followed(tmp_path):
    with removed(tmp_path, "notNeeded") as site, failing_actions():
        limit_protections(site, 1)
        older = back_up(site, protected="1")
        last = back_up(site)

        site.sleep_through(PAST_GRACE_S + 1800)
        assert (exists(site), protected(site)) == (True, [older])
        assert site.told("until its last backup is protected"), site.messages

        limit_protections(site, 5)
        site.sleep_through(3600)

        assert (exists(site), protected(site)) == (False, [older, last])


def test_storage_that_does_not_answer_keeps_the_guest_and_people_are_told(tmp_path):
    with removed(tmp_path, "notNeeded") as site:
        last = back_up(site)
        site.do("storage nas down")
        site.sleep_through(PAST_GRACE_S + 1800)
        assert exists(site)
        assert site.told("last backup"), site.messages

        site.do("storage nas up", wait_s=900)

        assert (exists(site), protected(site)) == (False, [last])
