"""Neither a new guest nor a restart brings a limit that waits for its approval."""

import pytest

from tests.laws.recovery.clinic import DAY_S, SWAP, Clinic

pytestmark = pytest.mark.slow  # runs commands


@pytest.mark.parametrize("has_begun", [False, True])
def test_approval_of_a_replacement_does_not_cover_a_later_typo(tmp_path, has_begun):
    site = Clinic(tmp_path)
    site.edit("memory: 1GiB", "memory: 1GiB, machine: q35")
    if has_begun:
        site.do("fault 5xx 'route=POST */clone' status=403 times=all")
        site.qlop("approve db"), site.machine.run(["apply"]), site.do("faults clear")
        site.wait(3600)
        assert "yields=" in site.guests()[0].config["description"]
    else:
        site.qlop("approve db")
    site.edit("memory: 1GiB", "memory: 40MiB")

    assert "much lower limit" in site.qlop("apply", 3) or not has_begun
    assert [(one.vmid, one.config["memory"]) for one in site.guests()] == [(10000, "1024")]

    site.edit("memory: 40MiB", "memory: 1GiB"), site.qlop("apply", None)
    assert [one.is_running for one in site.guests()] == [False, True]


def test_request_stays_when_a_crash_lowers_the_use(tmp_path):
    site = Clinic(tmp_path)
    site.do("guest 10000 load memory 90"), site.edit("memory: 1GiB", "memory: 300MiB")
    site.qlop("apply", 3), site.do("guest 10000 load memory 5", "guest 10000 crash")

    assert "less than the guest has used" in site.qlop("apply", 3)
    assert [(one.is_running, one.config["memory"]) for one in site.guests()] == [(True, "1024")]

    site.qlop("approve db"), site.qlop("apply", 3)
    assert not site.guests()[0].pending  # The write also waits for its reboot.
    site.qlop("approve db"), site.wait(120), site.qlop("apply")
    assert site.guests()[0].config["memory"] == "300"


def test_limit_of_a_disk_stays_below_its_burst(tmp_path):
    site = Clinic(tmp_path)
    disk = site.guests()[0].config["scsi1"]
    site.configure(10000, scsi1=f"{disk},mbps=50,mbps_max=100,iops=500,iops_max=900")

    site.edit("persistent: true", "persistent: true, limits: {mbps: 200, iops: none}")
    assert "mbps_max" in site.qlop("apply", 3)

    site.edit("mbps: 200", "mbps: 100"), site.qlop("apply")
    assert "iops" not in site.guests()[0].config["scsi1"]


def test_swap_keeps_the_limit_of_the_backup(tmp_path):
    site = Clinic(tmp_path)
    site.wait(DAY_S), site.edit("memory: 1GiB", "memory: 40MiB"), site.qlop("apply", 3)

    site.qlop(SWAP)

    (running,) = (one for one in site.guests() if one.is_running)
    assert running.vmid != 10000
    assert running.config["memory"] == "1024"
    assert "less than a quarter" in site.qlop("apply", 3)
