"""Commands and first backups go by all checks of a guest, also by those that only report."""

import pytest

from tests.inherited.daemon_restart import meanwhile
from tests.inherited.restores import backups_of, lose_node, running
from tests.inherited.site import adopted
from tests.inherited.test_failback import flat
from tests.inherited.test_failback_checks import APP, DISCOVERED, REPORTING
from tests.inherited.test_reported_checks import write_checks
from tests.inherited.test_waiting_commands import has_task, on_nas

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.


def break_successor(site):
    """Return the step that lets the restored guest answer wrongly from its start on."""

    def has_started():
        return any(guest.vmid == 10000 for guest in running(site, APP))

    return has_started, lambda: site.do("guest 10000 app wrong")


@pytest.mark.parametrize("terminal", [True, False], ids=["person", "script"])
def test_restore_is_not_done_while_a_reporting_check_has_not_passed(tmp_path, terminal):
    with adopted(tmp_path, APP) as site:
        site.add(APP, f"health: [{REPORTING}]")
        site.wait(60)
        with meanwhile(site, break_successor(site)):
            said = site.type(
                f"qlop restore {APP} --swap --yes --wait", terminal=terminal, fails=True
            )

        assert "but it is not healthy: http :80" in flat(said)


def test_failing_check_delays_the_first_backup_of_a_guest_from_a_dead_node(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, f"health: [{REPORTING}]")
        site.wait(60)
        lose_node(site, "pve2")
        with meanwhile(site, break_successor(site)):
            said = site.type(
                "qlop restore --node pve2 --node-is-off --wait", terminal=False, fails=True
            )
        site.sleep_through(300)

        assert "but it is not healthy: http :80" in flat(said)
        assert backups_of(site, 10000) == []

        site.do("guest 10000 recover", wait_s=240)
        assert len(backups_of(site, 10000)) == 1


def test_maintenance_stops_if_a_moved_unmanaged_guest_fails_its_check(tmp_path):
    with adopted(tmp_path, spec=on_nas(APP, "dc2")) as site:
        site.type(f"qlop release {APP}")
        site.manifest(APP).unlink()
        site.push("Leave the ERP alone")
        write_checks(site, erp_app=DISCOVERED.replace("30s", "2s").replace("5m", "1s"))
        site.wait(60)
        crash = has_task(site, "qmigrate"), lambda: site.do("guest 104 app wrong")

        with meanwhile(site, crash):
            command = "qlop maintain pve2 --yes --include-unmanaged"
            said = site.type(command, "pve2", fails=True)

        assert "no longer work: erp-app (104)." in flat(said)
