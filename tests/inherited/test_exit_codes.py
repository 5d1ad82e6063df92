"""Exit code 0 means that the job is done, for a person and for a script."""

from datetime import timedelta

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_backup_times import on_nfs
from tests.inherited.test_failback import flat
from tests.inherited.test_storage_retention import saved, without_jobs
from tests.inherited.test_waiting_commands import on_nas

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

BACK_UP = "qlop backup wiki --storage nas"
DRAIN = "qlop drain pve2 --yes"


@pytest.mark.parametrize(
    ("option", "terminal"), [("", False), ("--json", False), ("--json", True)]
)
def test_backup_exists_when_the_command_has_succeeded(tmp_path, option, terminal):
    with adopted(tmp_path, spec=without_jobs("wiki")) as site:
        before = saved(site)
        site.type(f"{BACK_UP} {option}", terminal=terminal)

        assert (site.exit_code, len(saved(site))) == (0, len(before) + 1)


def test_script_learns_that_its_backup_waits(tmp_path):
    with adopted(tmp_path, spec=on_nfs()) as site:
        site.type("qlop suspend --all --for 1h")
        assert "would interrupt" in " ".join(site.type(BACK_UP, terminal=False).split())
        assert site.exit_code == 3

        site.type(f"{BACK_UP} --no-wait", terminal=False)
        assert site.exit_code == 0


@pytest.mark.parametrize(
    ("accidents", "code", "reason"),
    [
        ((), 0, "is drained"),
        (("node pve3 down",), 3, "do not reboot pve2 now. The other nodes may have no quorum"),
        (("ceph install", "ceph min_size 3"), 3, "do not reboot pve2 now. Ceph needs osd"),
    ],
    ids=["safe", "quorum", "ceph"],
)
def test_drain_succeeds_only_if_the_node_can_reboot(tmp_path, accidents, code, reason):
    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        for accident in accidents:
            site.do(accident, wait_s=120)
        site.type(f"{DRAIN} --dry-run", terminal=False)
        assert site.exit_code == code

        said = site.type(DRAIN, terminal=False)

        assert (site.exit_code, reason in flat(said)) == (code, True), said
        assert site.guest("erp-app").node != "pve2"


def test_maintenance_without_a_terminal_moves_no_guest(tmp_path):
    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        said = site.type("qlop maintain pve2 --yes", terminal=False)
        assert (site.exit_code, "--patch" in said) == (3, True), said
        assert site.tasks("erp-app") == []

        site.type("qlop maintain pve2 --yes", "pve2")
        assert (site.exit_code, site.guest("erp-app").node) == (0, "pve2")


def test_report_fails_while_a_rule_waits_for_a_person(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        site.may_fail.add("edit")  # The token has no privileges for the firewall.
        site.add("wiki", "allowFrom: []")
        began_at = site.now()

        said = flat(site.type("qlop report HEAD --wait 2m", terminal=False))

        assert (site.exit_code, "qlop waits for the firewall rules of wiki" in said) == (
            3,
            True,
        ), said
        assert "wiki needs a person" in said
        assert site.now() - began_at >= timedelta(minutes=2)
