"""The first upgrade step in the changelog shows the new plan, and changes nothing of 1.6.0.

``tests/packaging/test_preview.py`` runs the whole step, with the package and with pip.
"""

import re
from pathlib import Path

import pytest

from tests.inherited.site import part
from tests.upgrades.inherited_site import before_upgrade, guests
from tests.upgrades.preview import preview_scripts, stored_files
from tests.upgrades.test_changed_defaults import GUESTS, STORED

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="repeats the work of 1.6.0")]


def test_plan_has_the_new_defaults_and_changes_no_file(tmp_path: Path, writes: list[str]):
    (command,) = {re.search("qlop plan.*", script)[0] for script in preview_scripts()}
    old_warning = "the new TPM gets the version 1.2"
    assert old_warning in (STORED / "plan.txt").read_text()
    with before_upgrade(tmp_path, STORED, part(*GUESTS)) as site:
        before = guests(site)
        writes.clear()

        plan = " ".join(site.type(command).split())

        assert old_warning not in plan
        assert "(new tpm, storage local-lvm, version v2.0)" in plan
        assert "qlop revoke b0fa8c14" in plan  # The stored approval of that TPM.
        assert (writes, guests(site)) == ([], before)
        assert stored_files(tmp_path / "state") == stored_files(STORED / "state")
