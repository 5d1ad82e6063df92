"""The backups of replaced guests are reported when they pile up, and only a person deletes them."""

import re

import pytest

from tests.laws.recovery.clinic import SWAP, Clinic

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster


def test_printed_commands_delete_only_what_the_retention_does_not_need(tmp_path):
    site = Clinic(tmp_path)
    for vmid in (10000, 10001):
        site.days(f"a{vmid}", f"b{vmid}")
        assert "pile up" not in site.qlop("status --all", None)
        site.qlop(SWAP)
        site.do(f"guest {vmid} destroy")
        site.qlop("apply", None)
    assert "pvesh" not in site.qlop("backups db"), "the guest in use has no backup yet"
    site.days("new")
    site.qlop("apply", None)
    assert len(site.saved()) == 5

    said = site.follow(site.qlop("status --all", None), "backups db", "")
    for path in re.findall(r"pvesh delete (\S+)", said):
        site.call("DELETE", path)

    assert site.saved() == ["b10001", "new"]
    assert "pile up" not in site.qlop("status --all", None)
