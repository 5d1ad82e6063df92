"""No value of `args`, `lxc` or `entrypoint` goes from PVE into git."""

import re

import pytest

from tests.inherited.site import adopted, part
from tests.inherited.test_inner_addresses import changed

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

ARGS = "-fw_cfg name=opt/db,string=%s"


def test_import_keep_and_daemon_write_and_remove_no_private_value(tmp_path):
    spec = changed(part("erp-app", "wiki"), "erp-app", {"args": ARGS % "melati"})
    with adopted(tmp_path, spec=spec, keeps=True) as site:

        def manifests() -> str:
            site.type("git pull -q")
            return site.manifest("erp-app").read_text() + site.manifest("wiki").read_text()

        assert "melati" not in manifests()

        site.in_gui("wiki", "PUT", "/config", entrypoint="/bin/app kenanga")
        site.sleep_through(900)
        site.type("qlop keep wiki --force --yes")
        assert "kenanga" not in manifests()

        site.add("erp-app", f"args: '{ARGS % 'melati'}'")
        site.wait(60)
        for option in ({"args": ARGS % "mawar"}, {"delete": "args"}):
            site.in_api("PUT", "/nodes/pve2/qemu/104/config", **option)
            site.sleep_through(600)
            shown = site.type("qlop keep erp-app --force --yes")
            assert "Not written: args" in shown
            assert ARGS % "melati" in manifests()
            explained = site.type("qlop explain erp-app --json")
            assert '"args": "(not shown)"' in explained
            assert not re.findall(".{80}(?:melati|mawar)", explained, re.DOTALL)
