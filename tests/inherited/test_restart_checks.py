"""``qlop restart`` is done when the guest is back, for a script as for a person."""

import pytest

from pvesim.core.software import App
from pvesim.guests import units
from tests.inherited.site import InheritedSite, adopted
from tests.inherited.test_mounts import MISSING, change_system, is_mounted, with_disk

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each runs a daemon.

REPORTING = "health: [{http: {port: 80}, reportOnly: true}]"


def is_restarted(site: InheritedSite, name: str) -> bool:
    return any(task.type in {"qmreboot", "vzshutdown"} for task in site.tasks(name))


@pytest.mark.parametrize(
    ("option", "terminal", "has_daemon", "goes_on"),
    [
        pytest.param("", True, True, False, id="terminal"),
        pytest.param("", False, True, False, id="script"),
        pytest.param("", False, False, False, id="without-daemon"),
        pytest.param("--no-all-checks", True, True, True, id="turned-off"),
    ],
)
def test_dead_application_stops_the_next_restart(tmp_path, option, terminal, has_daemon, goes_on):
    with adopted(tmp_path, "pharmacy", "zabbix") as site:
        site.add("pharmacy", REPORTING)
        site.wait(60)
        site.do(f"guest {site.guest('pharmacy').vmid} slow-start 9000")
        if not has_daemon:
            site.stop_daemon()

        line = f"qlop restart pharmacy zabbix --yes {option}"
        shown = site.type(line, terminal=terminal, fails=not goes_on)

        assert is_restarted(site, "pharmacy")
        assert (is_restarted(site, "zabbix"), site.exit_code == 0) == (goes_on, goes_on), shown


def test_checks_show_the_boot_of_a_container(tmp_path):
    with adopted(tmp_path, "wiki", "zabbix") as site:
        site.add("wiki", REPORTING)
        site.wait(60)

        in_script = site.type("qlop restart wiki zabbix --yes", terminal=False)
        site.do(f"guest {site.guest('wiki').vmid} crash-app", wait_s=180)
        at_terminal = site.type("qlop restart wiki zabbix --yes")

        assert "watches no health check" not in " ".join(f"{in_script} {at_terminal}".split())
        assert "Waiting 2m" not in f"{in_script} {at_terminal}"
        assert [task.type for task in site.tasks("zabbix")] == ["qmreboot"] * 2


def test_only_the_option_restarts_past_a_check_that_failed_before(tmp_path):
    with adopted(tmp_path, "pharmacy", "zabbix") as site:
        site.add("pharmacy", REPORTING)
        site.wait(60)
        site.do(f"guest {site.guest('pharmacy').vmid} app down", wait_s=200)

        site.type("qlop restart pharmacy zabbix --yes", terminal=False, fails=True)
        assert not is_restarted(site, "zabbix")

        site.type("qlop restart pharmacy zabbix --yes --no-all-checks")
        assert is_restarted(site, "zabbix")


@pytest.mark.parametrize("checks", [REPORTING, "health: [{http: {port: 80}}]"])
def test_failure_from_before_a_restart_is_not_its_result(tmp_path, checks):
    with adopted(tmp_path, "pharmacy") as site:
        site.add("pharmacy", checks)
        site.wait(60)

        for accident, option in (("hang", "--reset"), ("crash-app", "")):
            site.do(f"guest {site.guest('pharmacy').vmid} {accident}", wait_s=240)
            shown = site.type(f"qlop restart pharmacy --wait {option}", terminal=False)

            assert site.exit_code == 0, shown
            assert site.view().status.guest_named("pharmacy").health.is_good


@pytest.mark.parametrize("checks", [REPORTING, "health: null"], ids=["check", "only-agent"])
def test_reset_is_done_only_after_the_boot(tmp_path, checks):
    with adopted(tmp_path, "pharmacy") as site:
        site.add("pharmacy", checks)
        site.wait(180)

        shown = site.type("qlop restart pharmacy --reset --wait", terminal=False)

        assert units.listening(site.cluster.world, site.guest("pharmacy"), None).app is App.OK
        assert "not passed yet" in shown or "not answered yet" in shown


def test_vm_with_a_missing_mount_is_not_back(tmp_path):
    with with_disk(tmp_path) as site:
        site.type("qlop restart intranet --wait", terminal=False)
        assert is_mounted(site)

        change_system(site, short_waits=frozenset({"/srv/data"}))
        site.do("guest 114 late-disks 200")
        shown = site.type("qlop restart intranet --wait", terminal=False, fails=True)

        assert not is_mounted(site)
        assert MISSING in " ".join(shown.split())
