"""A guest of a dead node never runs beside the copy that a person has restored in PVE."""

import pytest

from tests.inherited.site import adopted, watched
from tests.inherited.test_dead_node_plan import guest, site_with
from tests.simulated.pasted_block import block_in, paste

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

OLD, COPY = 104, 200
RESTORE = "qlop restore --node pve3 --node-is-off --no-wait"
FAILBACK = "qlop failback pve3 --yes --no-wait --free-old-disks"
DENIAL = f"--not-replaced {OLD}"
AWAY_AND_OFF, AT_HOME = (False, False, "0"), (True, True, "1")


def app(disk="nas:32,format=qcow2", **fields):
    return site_with(guest("erp-app", {"scsi0": disk}, **fields))


def pasted(site, said):
    node = "pve3" if site.cluster.world.nodes["pve3"].up else "pve1"
    return paste(site.cluster, block_in(said), node, wait=site.wait)


def carry_out(site, command):
    result = pasted(site, site.type(command))
    assert result.status == 0, result.output


def refusal(site, command):
    said = site.type(command)
    assert "( node=" not in said
    return " ".join(said.split())


def old_guest(site):
    """Return whether it is at home, whether it runs, and its Start at boot."""
    old = site.cluster.world.guests[OLD]
    return old.node == "pve3", old.is_running, old.config["onboot"]


def restore(site, options="", wait_s=90):
    volumes = (volume.volid for volume in site.cluster.world.volumes.values())
    backup = max(volume for volume in volumes if f"vzdump-qemu-{OLD}-" in volume)
    site.as_root(f"qmrestore {backup} {COPY} {options}", wait_s=wait_s)


def give_up_copy(site):
    site.as_root(f"qm set {COPY} --onboot 0", wait_s=1)
    site.as_root(f"qm stop {COPY}", wait_s=40)


@pytest.mark.parametrize("command", [RESTORE, FAILBACK], ids=["restore", "failback"])
def test_running_restore_holds_the_plan_and_an_earlier_block(tmp_path, command):
    with watched(tmp_path, spec=app() if command == RESTORE else app("local-lvm:32")) as site:
        site.do("node pve3 down", wait_s=60)
        if command == FAILBACK:
            carry_out(site, RESTORE)
            site.do("node pve3 up", wait_s=90)
        earlier = site.type(command)
        restore(site, "--bwlimit 1000", wait_s=1)

        assert "200 is a new restore" in pasted(site, earlier).output
        assert f"`{DENIAL}`" in refusal(site, command)
        assert not site.cluster.world.guests[OLD].is_running

        carry_out(site, f"{command} {DENIAL}")
        assert site.cluster.world.guests[OLD].is_running


@pytest.mark.parametrize("disk", ["local-lvm:32", "nas:32"])
def test_old_guest_gets_home_only_while_its_copy_is_given_up(tmp_path, disk):
    with watched(tmp_path, spec=app(disk)) as site:
        site.do("node pve3 down", wait_s=60)
        restore(site, "--start 1")
        carry_out(site, f"{RESTORE} --skip erp-app")
        site.do("node pve3 up", wait_s=90)
        give_up_copy(site)
        assert f"`{DENIAL}`" in refusal(site, FAILBACK)
        said = site.type(f"{FAILBACK} {DENIAL}")

        site.as_root(f"qm start {COPY}", wait_s=10)
        assert (pasted(site, said).status, old_guest(site)) == (1, AWAY_AND_OFF)

        give_up_copy(site)
        assert (pasted(site, said).status, old_guest(site)) == (0, AT_HOME)


@pytest.mark.parametrize("is_back", [False, True])
def test_managed_guest_stays_off_until_a_new_plan(tmp_path, is_back):
    with adopted(tmp_path, spec=app()) as site:
        site.do("node pve3 down", wait_s=60)
        earlier = site.type(RESTORE)
        restore(site, "--start 1")
        assert pasted(site, earlier).status == 1
        carry_out(site, RESTORE)
        give_up_copy(site)
        if is_back:
            site.do("node pve3 up", wait_s=90)
        assert old_guest(site) == AWAY_AND_OFF

        carry_out(site, FAILBACK if is_back else RESTORE)
        site.wait(60)

        assert old_guest(site) == (is_back, True, "1")


def test_ha_does_not_recover_a_guest_beside_its_copy(tmp_path):
    with watched(tmp_path, spec=app(ha=True)) as site:
        restore(site)
        site.do("node pve3 down", wait_s=40)
        site.as_root(f"qm start {COPY}", wait_s=10)

        carry_out(site, RESTORE)
        site.sleep_through(240)

        assert old_guest(site) == AWAY_AND_OFF


def test_copy_with_another_mac_and_the_same_name_holds_the_start(tmp_path):
    with watched(tmp_path, spec=app()) as site:
        site.do("node pve3 down", wait_s=60)
        restore(site, "--unique 1 --start 1")

        assert "Guest 200 may have taken its place" in refusal(site, RESTORE)


def test_copy_with_another_mac_holds_a_block_from_before_its_restore(tmp_path):
    with watched(tmp_path, spec=app()) as site:
        site.do("node pve3 down", wait_s=60)
        earlier = site.type(RESTORE)
        restore(site, "--unique 1 --start 1")

        assert pasted(site, earlier).status == 1
        assert not site.cluster.world.guests[OLD].is_running

        carry_out(site, f"{RESTORE} {DENIAL}")
        assert site.cluster.world.guests[OLD].is_running


@pytest.mark.parametrize("disk", ["local-lvm:32", "nas:32,format=qcow2"])
def test_isolated_copy_is_no_twin_whatever_its_snapshot_has(tmp_path, disk):
    with watched(tmp_path, spec=app(disk)) as site:
        restore(site)
        site.as_root(f"pvesh create /nodes/pve1/qemu/{COPY}/snapshot --snapname before")
        nic = site.cluster.world.guests[COPY].config["net0"].partition(",")[0]
        site.as_root(f"qm set {COPY} --name test --net0 {nic},bridge=vmbr0,tag=999", wait_s=1)
        site.as_root(f"qm start {COPY}", wait_s=10)
        site.do("node pve3 down", wait_s=60)

        carry_out(site, RESTORE)
        site.do("node pve3 up", wait_s=90)
        carry_out(site, f"{FAILBACK} {DENIAL}")

        assert old_guest(site) == AT_HOME


@pytest.mark.parametrize(("replica", "status"), [("pve1", 0), ("pve2", 1)])
def test_block_disables_the_jobs_of_a_guest_that_ha_has_moved_meanwhile(tmp_path, replica, status):
    with watched(tmp_path, spec=site_with(guest("erp-db", replicated_to=(replica,)))) as site:
        site.do("node pve3 down", wait_s=60)
        said = site.type(RESTORE)
        site.sleep_through(240)

        assert pasted(site, said).status == status
        assert site.cluster.world.replications["103-0"].options["disable"] == "1"
        if status:
            site.wait(60)
            assert "qlop restore --node pve3" in " ".join(site.type("qlop status").split())
            carry_out(site, RESTORE)
        assert site.guest("erp-db").is_running
