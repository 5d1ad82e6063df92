"""qlop knows that a VM has Windows, even if its manifest does not say so."""

from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from pvesim.cluster_spec import ClusterSpec
from qlop.model.verdict import held_in
from tests.inherited.site import InheritedSite, adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

TERMINAL = """
apiVersion: qlop/v1
kind: Service
metadata: {name: terminal}
spec:
  type: vm
  source: {clone: {template: win2025}}
  memory: 2GiB
"""
FILES = 'files: [{path: /etc/app.conf, content: "port 80\\n"}]'
PROVISION = "provision: {script: provision/setup.sh}"


def with_windows_template() -> ClusterSpec:
    spec = part("wiki", "debian-12-cloud")
    wiki, template = spec.guests
    config = {**template.config, "name": "win2025", "ostype": "win11"}
    return replace(spec, guests=(wiki, replace(template, config=config)))


def add_script(site: InheritedSite) -> None:
    (site.clone / "provision").mkdir()
    (site.clone / "provision/setup.sh").write_text("#!/bin/sh\ntrue\n")
    site.push("Add a script")


@pytest.mark.parametrize(
    ("keys", "named"),
    [
        (
            'cloudInit: {userData: "#cloud-config\\npackages: [curl]\\n"}',
            "cloudInit.userData as text",
        ),
        (FILES, "files"),
        (PROVISION, "provision"),
    ],
    ids=["user-data", "files", "provision"],
)
def test_clone_that_would_inherit_windows_waits_until_the_key_is_removed(tmp_path, keys, named):
    with adopted(tmp_path, spec=with_windows_template()) as site:
        add_script(site)
        site.manifest("terminal").write_text(f"{TERMINAL}  {keys}\n")
        site.push("Add terminal")
        site.sleep_through(720)

        assert site.cluster.world.guests.keys() == {121, 9000}
        assert site.told(f"win2025 has Windows (osType win11). Only Linux supports {named}.")

        site.add("terminal", f"{keys.partition(':')[0]}: null")
        site.sleep_through(180)

        assert site.guest("terminal").is_running
        assert site.guest("terminal").config["ostype"] == "win11"


def test_clone_that_declares_linux_gets_its_files(tmp_path):
    with adopted(tmp_path, spec=with_windows_template()) as site:
        site.manifest("terminal").write_text(f"{TERMINAL}  osType: l26\n  {FILES}\n")
        site.push("Add terminal")
        site.sleep_through(180)

        assert site.guest("terminal").is_running
        assert site.guest("terminal").config["ostype"] == "l26"


@pytest.mark.parametrize(
    ("keys", "endings"),
    [(FILES, ["unknown", "failed"]), (PROVISION, [])],
    ids=["files", "provision"],
)
def test_adopted_windows_names_the_key_that_needs_linux(tmp_path, keys, endings):
    key = keys.partition(":")[0]
    with adopted(tmp_path, "dc1", privileges=["AGENT_COMMANDS"]) as site:
        add_script(site)
        with capture_logs() as log:
            site.add("dc1", f"osType: null\n{keys}")
            site.sleep_through(840)

        # PVE answers a missing program with a broken pipe, so one attempt has two endings.
        assert [line["ending"] for line in log if line["log_level"] == "error"] == endings
        assert site.told(f"Remove {key} from the manifest."), site.messages

        site.add("dc1", f"{key}: null")
        site.sleep_through(60)

        assert [held_in(subject.verdict) for subject in site.view().status.objects] == []
        assert site.tasks("dc1") == []
