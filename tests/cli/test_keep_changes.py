"""`qlop keep` edits the files itself if no daemon may write."""

import json

import pytest

from tests.laws.recovery.adopted import OLD, adopt, made_by_hand
from tests.laws.recovery.clinic import BACKUP, Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

ASKS = "changes: {byHand: ask},"
APP, DB, WEB = vm("app", ASKS), vm("db", ASKS + BACKUP), vm("web", ASKS)


class Site(Clinic):
    def text(self) -> str:
        return self._file.read_text()

    def vmid(self, name: str) -> int:
        return next(one.vmid for one in self.guests() if one.config["name"] == name)

    def delete(self, name: str) -> None:
        guest = self.world.guests[self.vmid(name)]
        self.call("POST", f"/nodes/{guest.node}/qemu/{guest.vmid}/status/stop")
        self.call("DELETE", f"/nodes/{guest.node}/qemu/{guest.vmid}", purge="1")


@pytest.fixture
def site(tmp_path) -> Site:
    return Site(tmp_path, APP + DB + WEB)


def test_wrong_guess_leads_to_the_command_that_keeps_several_guests(site):
    first = site.text()
    for name in ("app", "web"):
        site.configure(site.vmid(name), memory="2048")

    planned = json.loads(site.machine.run(["keep", "--all", "--dry-run", "--json"]).output)
    assert [(one["guest"], one["written"]) for one in planned] == [("app", False), ("web", False)]
    assert site.text() == first

    site.follow(site.qlop("import --all"), "keep", "")

    app, web = (one.replace("memory: 1GiB", "memory: 2GiB") for one in (APP, WEB))
    assert site.text() == first.replace(APP, app).replace(WEB, web)
    assert "no change in PVE" in site.qlop("keep --all")


def test_deletion_is_kept_only_by_name_and_confirmation_and_the_backups_stay(site):
    site.qlop("backup db --wait", None)
    site.qlop("apply")
    first, backups = site.text(), site.backups()
    site.configure(site.vmid("db"), memory="2048")
    site.qlop("apply", None)
    site.delete("db")
    site.qlop("apply", None)
    site.qlop("keep --all --yes")
    site.qlop("keep db --dry-run --yes")
    assert "not confirmed" in site.qlop("keep db", 1)
    assert site.text() == first

    site.follow(site.qlop("explain db", None), "forget db", "--yes")

    assert site.text() == first.replace(DB, "")
    site.qlop("apply")
    site.wait(2 * 86400)
    assert site.backups() == backups != []
    assert len(site.guests()) == 2


def test_guest_that_may_still_exist_keeps_its_manifest(site):
    first = site.text()
    del site.world.guests[site.vmid("db")]
    assert "may still exist" in site.qlop("keep db --yes", 1)
    assert "qlop forget" not in site.qlop("explain db", None)

    site.do(f"node {site.world.guests[site.vmid('web')].node} down")
    site.qlop("keep web --yes", 1)
    assert site.text() == first


@pytest.mark.parametrize(
    ("manifests", "name", "why"),
    [
        (DB + vm("app", "dependsOn: [db],"), "db", "would be invalid"),
        (vm("db", "replicas: 2,"), "db-2", "Change its `replicas`"),
    ],
    ids=["dependency", "replica"],
)
def test_manifest_that_another_guest_needs_stays(tmp_path, manifests, name, why):
    site = Site(tmp_path, manifests)
    first = site.text()
    site.delete(name)

    assert why in site.qlop(f"keep {name} --yes", 1)
    assert site.text() == first


def test_guest_without_a_manifest_is_still_kept_by_an_order(site):
    site.edit(WEB, "")

    orders = site.qlop("keep web --json")

    assert '"kind": "undelete"' in orders


def test_deletion_is_kept_after_a_new_guest_got_the_vmid(site):
    first, vmid = site.text(), site.vmid("web")
    site.delete("web")
    site.qlop("apply", None)
    site.call("POST", "/nodes/pve1/qemu", vmid=str(vmid), name="crm", start="1")

    site.qlop("keep web --yes")

    assert site.text() == first.replace(WEB, "")


@pytest.mark.parametrize("end", ["template", "reused VMID"])
def test_one_command_ends_an_adopted_guest_whose_vmid_is_still_in_use(tmp_path, end):
    site, path = adopt(made_by_hand(tmp_path)), f"/nodes/pve1/qemu/{OLD}"
    site.qlop("apply")
    site.call("POST", f"{path}/status/stop")
    if end == "template":
        site.call("POST", f"{path}/template")
    else:
        site.call("DELETE", path)
        site.call("POST", "/nodes/pve1/qemu", vmid=str(OLD), name="other")
    before = site.world.guests[OLD].text()

    site.follow(site.qlop("status", None), "forget db", "--yes")
    site.qlop("apply", None)

    assert "Nothing is down. NEEDS YOU (0)" in site.qlop("status", None)
    assert site.world.guests[OLD].text() == before


def test_kept_start_says_that_start_at_boot_is_still_off(tmp_path):
    site = Site(tmp_path, vm("app", ASKS + "onBoot: true,"))
    path = f"/nodes/{site.guests()[0].node}/qemu/10000/status"
    site.call("POST", f"{path}/stop"), site.qlop("keep app"), site.qlop("apply")
    site.wait(60), site.call("POST", f"{path}/start")

    assert "Start at boot is still off" in site.qlop("keep app")
