"""The template is on the NAS, and the disks of new VMs are on the local storage of each node."""

import pytest
import yaml

from tests.inherited.daemon_restart import has_task, meanwhile, restart
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NEW = "qlop new web --template debian-12-cloud --vlan 20 --ssh-key none --backup none --yes"


def test_replicas_start_on_their_nodes_although_the_daemon_stops_during_a_clone(tmp_path):
    with adopted(tmp_path, "wiki", "debian-12-cloud") as site:
        site.type(NEW)
        document = yaml.safe_load(site.manifest("web").read_text())
        document["spec"] |= {"replicas": 2, "placement": {"nodes": ["pve2", "pve3"]}}
        site.manifest("web").write_text(yaml.safe_dump(document))
        plan = site.type("qlop plan .")

        with meanwhile(site, *restart(site, has_task(site, "qmclone"), down_s=60)):
            site.push("Add web")
            report = site.type("qlop report HEAD --wait 10m")

        guests = {name: site.guest(name) for name in ("web-1", "web-2")}
        assert {guest.node for guest in guests.values()} == {"pve2", "pve3"}, report
        for name, guest in guests.items():
            assert f"{name} ({guest.vmid} on {guest.node})" in plan
            assert guest.run is not None
            assert guest.config["scsi0"].startswith("tank:")
            tasks = [task.upid.split(":") for task in site.tasks(name)]
            ways = [(task[5], task[1]) for task in tasks if task[5] in {"qmigrate", "qmstart"}]
            assert ways == [("qmigrate", "pve1"), ("qmstart", guest.node)]
        assert len(site.cluster.world.guests) == 4
        assert "Complete" in report
