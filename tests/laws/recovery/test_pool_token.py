"""qlop works with a token that can change only the guests of one pool."""

from dataclasses import replace

import pytest

from tests.laws.recovery.clinic import ALL, BACKUP, RESTORE, SWAP, UNDO, Clinic, vm
from tests.scenarios import pool_token, stage, story
from tests.scenarios.pool_token import POOL, USER

pytestmark = pytest.mark.slow  # plays stories

NETWORK = "  testNetwork: {bridge: vmbr9, storage: local-lvm, vmids: 9900-9949, runner: 800}\n"
CONTAINER = (
    f"---\napiVersion: qlop/v1\nkind: Service\nmetadata: {{name: db}}\nspec: {{{BACKUP}"
    " type: container, source: {archive: debian-13}, container: {features: {nesting: true}},"
    " rootfs: {storage: local-lvm, size: 2GiB}, memory: 1GiB, networks: [{bridge: vmbr0}]}\n"
)
both_kinds = pytest.mark.parametrize("guest", [vm(), CONTAINER], ids=["vm", "container"])


def running(site):
    return {
        one.vmid: site.world.access.vm_pool[one.vmid] for one in site.guests() if one.is_running
    }


@pytest.mark.parametrize(
    "name",
    [
        "image-import",
        "containers-share-a-template",
        "container-volume-carried-over",
        "template-is-built",
        "user-data-installs-the-agent",
        "restore-test-passes",
        "survive-a-dead-node",
    ],
)
def test_story_ends_as_with_privileges_on_all_guests(name):
    told = story.read(name)
    manifests = {path: pool_token.with_pool(text) for path, text in told.manifests.items()}

    played = stage.play(replace(told, spec=pool_token.limited(told.spec), manifests=manifests))

    assert not played.broken, played.transcript
    assert "Permission check failed" not in played.transcript


@both_kinds
def test_backup_is_copied_swapped_in_and_undone(tmp_path, guest):
    site = Clinic(tmp_path, NETWORK + guest, in_pool=True)
    site.days("good")

    site.qlop("test-copy db --for 1h --wait"), site.qlop(SWAP)

    assert site.world.guests[9900].config["tags"] == "qlop-copy"
    assert running(site) == {10001: POOL}
    site.qlop(UNDO)
    assert running(site) == {10000: POOL}


def test_copy_joins_no_pool_if_the_token_needs_none(tmp_path):
    site = Clinic(tmp_path, NETWORK + vm(), in_pool=True)
    site.call("PUT", "/access/acl", path="/vms", users=USER, roles="Guests")
    site.days("good")

    site.qlop("test-copy db --for 1h --wait")

    assert site.world.guests[9900].is_running
    assert 9900 not in site.world.pools[POOL].guests


@both_kinds
@pytest.mark.parametrize(("command", "path"), [(RESTORE, "/vms/10000"), (ALL, "/vms")])
def test_deleted_guest_returns_when_its_backup_may_be_read(tmp_path, guest, command, path):
    site = Clinic(tmp_path, guest, in_pool=True)
    site.days("good")
    site.lose_site() if command == ALL else site.do("guest 10000 destroy")
    site.qlop("apply", 3)

    assert "A deleted guest is in no pool" in site.qlop(command, 1)
    assert not site.guests()
    site.call("PUT", "/access/acl", path=path, users=USER, roles="Backups"), site.qlop(command)

    assert running(site) == {10000: POOL}


def test_hidden_backups_are_not_taken_for_none(tmp_path):
    site = Clinic(tmp_path, in_pool=True)
    site.days("good"), site.lose_site()
    entry = {"path": "/storage/pbs", "users": USER}
    site.call("PUT", "/access/acl", **entry, roles="PVEDatastoreUser")
    site.call("PUT", "/access/acl", **entry, roles="PVEDatastoreAdmin", delete="1")

    assert "Datastore.Allocate on /storage/pbs" in site.qlop("apply", 3)
    assert not site.guests()


def test_guest_stays_in_the_pool_that_gives_the_privileges(tmp_path):
    site = Clinic(tmp_path, in_pool=True)
    site.edit("type: vm,", "type: vm, pool: none,")

    assert "stays in its pool" in site.qlop("apply", 3)
    assert running(site) == {10000: POOL}
