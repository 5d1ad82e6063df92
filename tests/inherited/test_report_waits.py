"""``qlop report`` says what a commit waits for, and waits as long as it was told."""

from datetime import timedelta

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

WAIT = "qlop report HEAD --wait 10m"
NEEDS_REBOOT = "cpu: {sockets: 2}"


def timed(site, line, **how):
    began_at = site.now()
    shown = site.type(line, **how)
    return " ".join(shown.split()), site.now() - began_at


@pytest.mark.parametrize("terminal", [True, False])
def test_wait_goes_on_for_a_colleague_and_says_so_once(tmp_path, terminal):
    with adopted(tmp_path, "intranet") as site:
        site.add("intranet", NEEDS_REBOOT)
        shown, waited = timed(site, WAIT, terminal=terminal)
        assert site.exit_code == 3
        assert waited >= timedelta(minutes=10)
        assert shown.count("intranet needs a person") == 1
        assert "`qlop approve intranet`" in shown

        site.type("qlop approve intranet")
        assert "Complete at" in site.type(WAIT)


def test_wait_goes_on_while_qlop_works_on_another_guest(tmp_path):
    with adopted(tmp_path, "intranet", "booking") as site:
        site.add("booking", "changes: {impact: {reboot: do}}")
        site.do("guest 115 slow-shutdown 55")
        site.add("cluster", f"defaults: {{{NEEDS_REBOOT}}}")

        assert "intranet needs a person" in site.type(WAIT)
        assert site.exit_code == 3
        assert [task.exit for task in site.tasks("booking") if task.type == "qmreboot"] == ["OK"]


def test_commit_that_lists_an_unjoined_node_names_it(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.add("cluster", "nodes: [pve1, pve2, pve3, pve4]")
        shown, _ = timed(site, WAIT)
        assert "Complete in PVE, but node pve4 is not in the cluster" in shown

        site.add("wiki", "memory: 2GiB")
        assert "Complete at" in site.type(WAIT)
