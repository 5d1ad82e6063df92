"""An alarm advises a reset only for a VM that hangs, and doubts an address that a person has stated."""

import json

import pytest

from tests.inherited.site import adopted, watched
from tests.inherited.test_bug_in_a_view import get
from tests.inherited.test_reported_checks import PATIENT, SSH, apps, checks_file
from tests.inherited.test_stated_address import HEALING, state_address

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

REPORTS = f"{{protocol: ssh, {PATIENT}, reportOnly: true}}"
DECIDES = "{tcp: {port: 22}}"
HEALS = f"{{tcp: {{port: 22}}, {HEALING}}}"


def advice(site, name):
    """Return the messages and the views of the commands, in lower case."""
    views = [site.type("qlop status"), site.type(f"qlop explain {name}")]
    return [" ".join(text.lower().split()) for text in ("\n".join(site.messages), *views)]


def has_reset_button(site, name):
    incidents = json.loads(get(site, "/page/overview"))["content"]["outages"]["rows"]
    (incident,) = [one for one in incidents if one["subject"] == name]
    return incident["reset"] is not None


@pytest.mark.parametrize("check", [REPORTS, DECIDES, HEALS], ids=["reports", "decides", "heals"])
def test_vm_with_another_address_gets_a_doubt_and_no_reset(tmp_path, check):
    with adopted(tmp_path, spec=apps("pbx", "lis")) as site:
        state_address(site, "pbx", "10.10.40.111")
        site.add("lis", f"health: [{DECIDES}]")
        site.add("pbx", f"health: [{check}]")
        site.wait(100)

        site.guest("pbx").run.addresses = {"eth0": "10.10.40.211/24"}
        site.sleep_through(700)

        for text in advice(site, "pbx"):
            assert "10.10.40.111 in pbx.yaml may be outdated" in text
            assert "--reset" not in text
            assert "start its guest agent" not in text
        assert not has_reset_button(site, "pbx")


def test_watcher_doubts_the_address_in_the_file_of_checks(tmp_path):
    with watched(tmp_path, spec=apps("pbx")) as site:
        entry = f"{{vmid: 111, address: 10.10.40.111, health: [{SSH}]}}"
        checks_file(site).write_text(f"guests: [{entry}]\n")
        site.wait(100)
        site.do("guest 111 hang-app 22", wait_s=200)
        assert site.told("is unhealthy")
        assert not site.told("outdated")
        site.do("guest 111 recover", wait_s=200)

        site.guest("pbx").run.addresses = {"eth0": "10.10.40.211/24"}
        site.sleep_through(180)

        assert site.told("checks.yaml may be outdated")


@pytest.mark.parametrize(
    "check", [REPORTS, DECIDES, "{agent: true}"], ids=["reports", "decides", "agent"]
)
def test_slow_reboot_gets_no_reset_and_a_hang_does(tmp_path, check):
    with adopted(tmp_path, spec=apps("erp-app")) as site:
        site.add("erp-app", f"health: [{check}]")
        site.wait(200)

        site.do("guest 104 reboot 200", wait_s=180)
        assert site.told("the VM may only be rebooting")
        assert not any("--reset" in text for text in advice(site, "erp-app"))
        assert not has_reset_button(site, "erp-app")
        site.wait(400)
        assert not site.told("--reset")

        site.do("guest 104 hang", wait_s=540)
        assert all("--reset" in text for text in advice(site, "erp-app"))
        assert has_reset_button(site, "erp-app")


def test_more_failures_let_a_slow_reboot_pass_without_an_alarm(tmp_path):
    with adopted(tmp_path, spec=apps("erp-app")) as site:
        site.add("erp-app", f"health: [{REPORTS[:-1]}, failures: 10}}]")
        site.wait(200)

        site.do("guest 104 reboot 200", wait_s=600)

        assert site.messages == []
