"""A commit for a guest that qlop does not manage waits, and stops no other work."""

import pytest

from qlop.rules.outcomes import all_guests
from tests.inherited.site import adopted
from tests.inherited.test_outcomes import edit, outcomes
from tests.planted_bugs import planted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def test_edit_of_a_vm_without_adoption_waits_and_a_crashed_guest_starts(tmp_path):
    with adopted(tmp_path, "erp-app", "intranet") as site:
        site.type("qlop release intranet --yes")
        site.wait(30)
        config = dict(site.guest("intranet").config)
        edit(site, "intranet", "spec:\n", "spec:\n  protection: true\n  health: [{agent: true}]\n")
        waiting = {("intranet", key): "waits-for-person" for key in ("protection", "health")}

        assert outcomes(site, "plan .") == waiting
        site.push("Describe intranet")
        site.wait(30)
        site.do("guest 104 crash", wait_s=90)

        assert site.guest("erp-app").is_running
        assert site.guest("intranet").config == config
        assert outcomes(site, "report HEAD") == waiting
        assert "qlop adopt" in site.type("qlop report HEAD")


def test_bug_in_the_outcomes_of_a_commit_stops_no_change(tmp_path):
    with adopted(tmp_path, "erp-app") as site, planted(all_guests.changed_keys) as bug:
        site.add("erp-app", "description: New")
        site.wait(60)
        site.do("guest 104 crash", wait_s=90)

        assert bug.strikes
        assert "New" in site.guest("erp-app").config["description"]
        assert site.guest("erp-app").is_running
        assert site.told("the changed keys of a commit")
