"""The dialogs Drain and End drain say what will happen, and change nothing."""

import pytest

from qlop.daemon.web import move_preview
from qlop.model.text.line import plain
from qlop.ports import PortError
from tests.inherited.site import adopted
from tests.inherited.test_timed_snapshots import shown

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.


def dialog(site, kind, node):
    form = {"kind": kind, "target": node}
    control = site.daemon.control
    lines = site.awaited(move_preview.lines(control, form, site.view(), by="ani@mgmt"))
    return " ".join(plain(lines).split())


def moves(text):
    """Return a preview without its remedies, which name a button or a command."""
    for remedy in (
        "After your order, approve this move under Needs you.",
        "Start the drain first: `qlop drain pve2`. It shows how to approve this move.",
    ):
        text = text.replace(remedy, "LATER")
    return text


def test_dialog_has_the_moves_of_the_dry_run_and_then_those_of_the_way_back(tmp_path):
    with adopted(tmp_path, "erp-app", "print") as site:
        site.wait(60)
        before = {vmid: guest.node for vmid, guest in site.cluster.world.guests.items()}
        text = dialog(site, "drain", "pve2")

        assert "live" in text
        assert "with a restart" in text
        assert moves(text) in moves(shown(site, "qlop drain pve2 --dry-run"))
        site.wait(60)
        assert {vmid: guest.node for vmid, guest in site.cluster.world.guests.items()} == before
        assert site.view().status.drains == ()

        site.type("qlop drain pve2 --allow-restarts")
        back = dialog(site, "undrain", "pve2")

        assert "The return would begin like this" in back
        assert "to pve2, with a restart" in back


def test_dialog_says_if_no_guest_returns_or_the_daemon_can_not_tell(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.type("qlop drain pve1 --no-wait")
        site.wait(60)
        assert dialog(site, "undrain", "pve1") == "No guest returns to node pve1."
        with pytest.raises(ValueError, match="not valid"):
            dialog(site, "silence", "node/pve1")

        site.do("fault 5xx route=*/cluster/resources* times=all", wait_s=120)
        with pytest.raises(PortError):
            dialog(site, "undrain", "pve1")
