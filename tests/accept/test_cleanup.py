"""The clean-up removes what it can, and ends with 3 while something is left."""

import itertools

import pytest

from accept import inventory
from tests.accept.bench import serving

pytestmark = pytest.mark.real

OPTIONS = "--storage local-lvm --backup-storage vault"
_RANGES = itertools.count(100_000, 100)


@pytest.fixture(scope="module")
def bench(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("bench")) as found:
        found.grant(OPTIONS)
        yield found


@pytest.fixture
def vmid(bench):
    """Return the first VMID of a run that has left a VM with a backup."""
    first = next(_RANGES)
    form = {"description": inventory.notes(f"accept-{first}", first), "scsi0": "local-lvm:1"}
    bench.as_root("POST", "/nodes/pve1/qemu", vmid=first, pool="qlop-accept", **form)
    bench.wait(5)
    bench.server.do(f"backup {first} vault")
    return first


def clean(bench, vmid: int, more: str = "") -> tuple[int, list[str]]:
    """Return the exit code, and the types of the things that are left."""
    run = bench.accept(f"{OPTIONS} --first-vmid {vmid} --clean accept-{vmid} {more}")
    left = [one.content for one in bench.world.volumes.values() if one.vmid == vmid]
    return run.code, sorted(left + ["guest" for one in bench.world.guests if one >= vmid])


def test_backup_of_a_guest_that_was_deleted_by_hand_is_removed(bench, vmid):
    bench.server.do(f"guest {vmid} delete")
    bench.wait(10)

    assert clean(bench, vmid) == (0, [])


def test_wrong_range_is_not_called_clean(bench, vmid):
    assert clean(bench, vmid, "--first-vmid 900") == (3, ["backup", "guest", "images"])
    assert "give the --first-vmid of that run" in bench.output
    assert clean(bench, vmid) == (0, [])


def test_unreadable_backup_stays_and_the_guest_is_removed(bench, vmid):
    bench.wait(2)
    bench.server.do(f"backup {vmid} vault unfinished=1")

    assert clean(bench, vmid) == (3, ["backup"])


def test_guest_is_removed_although_the_server_keeps_its_backup(bench, vmid, monkeypatch):
    monkeypatch.setattr(bench.world.storages["vault"], "may_prune", False)

    assert clean(bench, vmid) == (3, ["backup"])
    assert "Datastore.Prune" in bench.output


def test_disk_that_has_outlasted_its_guest_is_reported(bench, vmid):
    bench.server.do(f"guest {vmid} unset scsi0")
    bench.server.do(f"guest {vmid} delete")
    bench.wait(10)

    assert clean(bench, vmid) == (3, ["images"])
    assert f"vm-{vmid}-disk-0" in bench.output


def test_run_is_remembered_until_its_disabled_storage_is_back(bench):
    """The killed run needs only the version of qlop, which a cold start prints fastest."""

    def kill(request):
        if request.method == "POST":
            bench.process.kill()

    options = f"{OPTIONS} --first-vmid 500"
    killed = bench.accept(f"{options} --yes", after_call=kill, is_cold=True)
    assert killed.code == -9, killed.output
    bench.as_root("PUT", "/storage/vault", disable=1)
    first = bench.accept(f"{options} --clean")
    bench.as_root("PUT", "/storage/vault", disable=0)
    second = bench.accept(f"{options} --clean")

    assert (first.code, second.code) == (3, 0), first.output + second.output
    assert f"Removing the things of run {killed.folder.name}" in second.output
