"""A command that waits for an order outlasts a restart of the daemon."""

import json
from dataclasses import replace

import pytest

from qlop.cli.client import daemon_poll
from qlop.cycle.controller.manifests.active import ActiveManifests
from qlop.cycle.controller.manifests.reader_process import ManifestProcess
from tests.inherited.daemon_restart import has_task, meanwhile, restart
from tests.inherited.full_setup import paired
from tests.inherited.restores import lose_node, running
from tests.inherited.site import adopted, part
from tests.inherited.test_failback import changed, flat

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


RESTORE = "qlop restore --all --yes --old-servers-off"


def on_nas(*names):
    """Return a site whose VMs have small disks on shared storage, so that they move quickly."""
    spec = part(*names)
    for name in names:
        spec = changed(spec, name, scsi0="nas:16")
    return spec


def destroy(site):
    site.as_root("qm stop 104", "pve2", wait_s=10)
    site.as_root("qm destroy 104", "pve2", wait_s=60)


def place(site, name):
    return site.guest(name).node, site.guest(name).is_running


def test_drain_and_its_end_outlast_a_restart(tmp_path):
    with adopted(
        tmp_path, spec=changed(part("erp-app", "print"), "erp-app", scsi0="nas:16")
    ) as site:
        with meanwhile(site, *restart(site, has_task(site, "vzmigrate"))) as codes:
            said = site.type("qlop drain pve2", "yes")
        assert codes == [0], said
        assert all(guest.node != "pve2" for guest in site.cluster.world.guests.values())
        assert site.guest("print").is_running

        with meanwhile(site, *restart(site, has_task(site, "qmigrate"))) as codes:
            said = site.type("qlop revoke pve2")
        assert codes == [0], said
        assert place(site, "erp-app") == place(site, "print") == ("pve2", True)


def test_new_daemon_without_manifests_does_not_end_the_drain(tmp_path, monkeypatch):
    def hide_manifests():
        until_s = site.seconds + 60
        in_force = ManifestProcess.in_force
        refresh = ManifestProcess.refresh

        def shown(active):
            return active if site.seconds > until_s else replace(active, desired=None)

        async def refresh_late(process) -> ActiveManifests:
            return shown(await refresh(process))

        monkeypatch.setattr(ManifestProcess, "in_force", lambda process: shown(in_force(process)))
        monkeypatch.setattr(ManifestProcess, "refresh", refresh_late)

    def restart_at_once():
        site.stop_daemon()
        hide_manifests()
        site.start_daemon()
        site.wait(5)

    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        with meanwhile(site, (has_task(site, "qmigrate"), restart_at_once)) as codes:
            said = site.type("qlop drain pve2")

        assert codes == [0], said
        assert site.guest("erp-app").node != "pve2"


def test_maintenance_outlasts_a_restart(tmp_path):
    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        with meanwhile(site, *restart(site, has_task(site, "qmigrate"))) as codes:
            said = site.type("qlop maintain pve2 --yes", "pve2")

        assert codes == [0], said
        assert sum(":qmigrate:" in task.upid for task in site.tasks("erp-app")) == 2
        assert place(site, "erp-app") == ("pve2", True)


def test_rebalancing_outlasts_a_restart(tmp_path):
    spec = on_nas("erp-app", "intranet", "dc2")
    for name in ("erp-app", "intranet", "dc2"):
        spec = changed(spec, name, memory="14336")
    with adopted(tmp_path, spec=spec) as site:
        with meanwhile(site, *restart(site, has_task(site, "qmigrate"))) as codes:
            said = site.type("qlop rebalance")
        nodes = [guest.node for guest in site.cluster.world.guests.values()]
        site.wait(120)

        assert codes == [0], said
        assert nodes.count("pve2") < 3
        assert nodes == [guest.node for guest in site.cluster.world.guests.values()]


def test_failback_outlasts_a_restart(tmp_path):
    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        lose_node(site, "pve2")
        site.wait(60)
        site.do("node pve2 up", wait_s=90)

        with meanwhile(site, *restart(site, has_task(site, "qmigrate"))) as codes:
            said = site.type("qlop failback pve2 --yes")

        assert codes == [0], said
        assert place(site, "erp-app") == ("pve2", True)


def test_restore_of_the_site_and_backup_outlast_a_slow_restart(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        destroy(site)
        with meanwhile(site, *restart(site, has_task(site, "qmrestore"), down_s=120)) as codes:
            said = site.type(RESTORE)
        assert codes == [0], said
        assert running(site, "erp-app")

        with meanwhile(site, *restart(site, has_task(site, "vzdump"), down_s=120)) as codes:
            said = site.type("qlop backup erp-app --storage nas")
        assert codes == [0], said


def test_commands_say_that_the_order_stays_if_the_daemon_does_not_return(tmp_path):
    with adopted(tmp_path, spec=on_nas("erp-app")) as site:
        with meanwhile(site, (has_task(site, "vzdump"), site.stop_daemon)) as codes:
            said = site.type("qlop backup erp-app --storage nas --wait --json")
        assert codes == [3]
        assert json.loads(said[said.index("[\n") :])[0]["result"] == "held"
        site.start_daemon()
        site.wait(30)

        with meanwhile(site, (has_task(site, "qmigrate"), site.stop_daemon)):
            said = flat(site.type("qlop drain pve2", fails=True))
        assert "The order stays" in said
        assert "`systemctl status qlop`" in said

        began_s = site.seconds
        assert "no daemon is running" in site.type("qlop drain pve2", fails=True)
        assert site.seconds - began_s < 30


@pytest.mark.parametrize("verb", ["qmigrate", "qmrestore"])
def test_command_names_the_other_machine_when_the_standby_has_taken_over(
    tmp_path, verb, monkeypatch
):
    monkeypatch.setattr(daemon_poll, "PATIENCE_S", 30.0)
    with adopted(tmp_path, spec=on_nas("erp-app")) as site, paired(site) as pair:
        line = "qlop drain pve2"
        if verb == "qmrestore":
            destroy(site)
            line = RESTORE

        with meanwhile(site, *restart(site, has_task(site, verb), down_s=10)) as codes:
            said = flat(site.type(line, fails=verb == "qmigrate"))

        assert codes == [1 if verb == "qmigrate" else 3]
        assert running(site, "erp-app")
        assert "standby: waiting for" in said
        assert "the other machine" in said
        assert "Not back" not in said
        pair.swap()
        assert site.view().status is not None
