"""A warning about a VMID or a UUID comes only if it changes."""

import pytest

from qlop.cycle.command_rules import new_identity
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known
from qlop.model.text.line import plain
from tests import builders as b
from tests.cycle.command_rules.sites import LOST, MAIL, WEB, site


def test_references_are_named_only_for_another_vmid():
    source = site(b.guest())

    assert "no longer have VMID 10000" in plain(new_identity.other_vmid(source, WEB, 101))
    assert new_identity.other_vmid(source, WEB, 10000) == []


def test_new_guest_keeps_the_vmid_of_its_manifest():
    pinned = b.desired_guest(vmid=10000)

    assert "VMID 10000" in plain(new_identity.vmid_of_new_guest(site(history=LOST), WEB))
    assert new_identity.vmid_of_new_guest(site(want=pinned, history=LOST), pinned) == []


@pytest.mark.parametrize(("returning", "text"), [(None, "a new SMBIOS"), (101, "UUID 0 instead")])
def test_swap_and_undo_change_the_uuid(returning, text):
    assert text in plain(new_identity.uuid_after_swap(site(b.guest(), MAIL), WEB, returning))


def test_missing_guest_gets_the_uuid_of_its_backup():
    contents = {
        name: Known(
            BackupContent(kind=WEB.kind, config=b.config(hardware_id=f"uuid:{name}"), node=None)
        )
        for name in ("old", "older")
    }
    source = site(history=LOST, backup_contents=contents)

    assert "older instead of old" in plain(new_identity.uuids_of_missing(source, {"web": "older"}))
    assert new_identity.uuids_of_missing(source, {"web": "old"}) == []
    assert new_identity.uuids_of_missing(source, {"web": "unread"}) == []


def test_container_has_no_uuid():
    assert plain(new_identity.new_uuids({"web": "uuid:1", "dns": "mac:1"})).startswith("web will")
    assert new_identity.new_uuids({"dns": "mac:1"}) == []
