"""An adopted guest that was restored in PVE from before its adoption leads to ``qlop claim``."""

import pytest

from tests.laws.recovery.adopted import OLD, adopt, made_by_hand


@pytest.mark.parametrize("later_s", [0, 7200], ids=["adoption still ordered", "later"])
def test_every_command_names_the_claim_and_the_claim_works(tmp_path, later_s):
    site = made_by_hand(tmp_path)
    site.days("early"), adopt(site), site.qlop("apply"), site.wait(later_s)
    early = next(one for one in site.backups() if one.vmid == OLD)
    site.call("POST", f"/nodes/pve1/qemu/{OLD}/status/stop")
    site.call("POST", "/nodes/pve1/qemu", vmid=str(OLD), archive=early.volid, force="1")

    for command in (
        "status",
        "apply",
        "status",
        "backups",
        "backups db",
        "explain db",
        "adopt db",
    ):
        said = site.qlop(command, None)
        assert "has lost its owner mark" in said, (command, said)
        assert f"`qlop claim db {OLD}`" in said, (command, said)
        assert "the guest is missing" not in said, (command, said)
        assert "does not mean" not in said, (command, said)
        assert "--dry-run" not in said, (command, said)
    site.follow(said, "claim", ""), site.qlop("apply")

    assert site.in_use() == ["early"]


def test_released_guest_has_not_lost_its_mark(tmp_path):
    site = adopt(made_by_hand(tmp_path))
    site.qlop("apply"), site.qlop("release db"), site.qlop("apply", None)

    assert "qlop claim" not in site.qlop("status", None)


def test_adoption_of_a_guest_without_a_manifest_names_the_import(tmp_path):
    site = made_by_hand(tmp_path)

    assert "`qlop import db`" in site.qlop("adopt db", 1)
    assert "qlop import" not in site.qlop("adopt typo", 1)
