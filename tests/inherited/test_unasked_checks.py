"""A check that qlop could not put to its guest has not failed."""

import pytest

from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

HEALED = "health: [{http: {port: 80}, heal: {restart: true, mode: act}}, {tcp: {port: 22}}]"
NEIGHBOUR = "health: [{tcp: {port: 22}}]"


def verbs(site: InheritedSite, name: str) -> list[str]:
    return [task.type for task in site.tasks(name)]


def test_working_vm_without_a_known_address_is_neither_unhealthy_nor_rebooted(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.add("wiki", NEIGHBOUR)
        site.add("erp-app", HEALED)
        site.do("guest 104 agent hang", wait_s=30)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(900)

        assert verbs(site, "erp-app") == []
        assert site.told("is unhealthy") == []
        assert site.told("Write it as `address` in `networks`")


def test_vm_is_checked_at_its_last_address_while_its_agent_is_stopped(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.add("wiki", NEIGHBOUR)
        site.add("erp-app", "health: [{http: {port: 80}, heal: {restart: true, mode: act}}]")
        site.do("guest 104 agent hang", wait_s=30)
        site.do("guest 104 app down", wait_s=300)
        assert site.told("erp-app is unhealthy")
        assert verbs(site, "erp-app") == []  # It is busy, and may have another address.

        site.do("guest 104 app ok", wait_s=120)
        assert site.told("Resolved: Guest erp-app is unhealthy")


def test_passing_check_confirms_the_last_address_for_healing(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", HEALED)
        site.do("guest 104 agent hang", wait_s=30)
        site.do("guest 104 crash-app", wait_s=300)

        assert "qmreboot" in verbs(site, "erp-app")


def test_hung_vm_is_healed_at_its_last_address(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki") as site:
        site.add("wiki", NEIGHBOUR)
        site.add("erp-app", "health: [{http: {port: 80}, heal: {reset: true, mode: act}}]")
        site.do("guest 104 hang", wait_s=400)

        assert verbs(site, "erp-app") == ["qmreset"]


@pytest.mark.parametrize(
    ("name", "check"),
    [
        pytest.param("pbx", "{http: {port: 80}}", id="no-agent"),
        pytest.param("cctv", "{http: {port: 80}}", id="agent-never-installed"),
        pytest.param("pbx", "{agent: true}", id="agent-turned-off"),
        pytest.param("erp-db", "{command: 'true'}", id="no-privilege"),
        pytest.param("dns", "{command: 'true'}", id="no-ssh"),
    ],
)
def test_guest_that_cannot_be_asked_is_not_down_and_its_dependant_starts(tmp_path, name, check):
    with adopted(tmp_path, name, "erp-app") as site:
        site.add(name, f"health: [{check}]")
        site.add("erp-app", f"dependsOn: [{name}]")
        site.sleep_through(180)
        site.do("guest 104 crash", wait_s=120)

        assert site.guest("erp-app").is_running
        assert site.told(f"{name} is unhealthy") == []
        assert site.told("have errors") == []


def test_dependant_waits_for_the_boot_of_a_guest_that_cannot_be_asked(tmp_path):
    with adopted(tmp_path, "pbx", "erp-app") as site:
        site.add("pbx", "health: [{http: {port: 80}}]")
        site.add("erp-app", "dependsOn: [pbx]")
        site.do("guest 111 crash")
        site.do("guest 104 crash", wait_s=150)
        assert (site.guest("pbx").is_running, site.guest("erp-app").is_running) == (True, False)

        site.sleep_through(120)
        assert site.guest("erp-app").is_running


def test_guest_that_cannot_be_asked_stops_no_healing_of_others(tmp_path):
    with adopted(tmp_path, "billing", "erp-app", "wiki") as site:
        site.add("billing", "health: [{tcp: {port: 443}}]")
        site.add("wiki", NEIGHBOUR)
        site.add("erp-app", f"{HEALED}\ndependsOn: [billing]")
        site.do("guest 104 crash-app", wait_s=240)

        assert "qmreboot" in verbs(site, "erp-app")


def test_stopped_agent_fails_no_command_but_a_hang_does(tmp_path):
    with adopted(tmp_path, "erp-app", privileges=["AGENT_COMMANDS"]) as site:
        site.add("erp-app", "health: [{command: 'true', heal: {reset: true, mode: act}}]")
        site.do("guest 104 agent hang", wait_s=600)
        assert site.told("is unhealthy") == []

        site.do("guest 104 hang", wait_s=400)
        assert verbs(site, "erp-app") == ["qmreset"]


ONLY_RULE = "{http: {port: 80}, heal: {reset: true, mode: act}}, {tcp: {port: 22}}"


def test_only_checked_vm_gets_no_promise_and_the_advised_check_heals_its_hang(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", f"health: [{ONLY_RULE}]")
        site.do("guest 104 hang", wait_s=300)
        assert verbs(site, "erp-app") == []
        assert site.told("add `{agent: true}`")
        assert site.told("continues to heal") == []

        site.do("guest 104 recover")
        site.add("erp-app", f"health: [{ONLY_RULE}, {{agent: true}}]")
        site.do("guest 104 hang", wait_s=400)
        assert verbs(site, "erp-app") == ["qmreset"]
