"""The example manifests of the hospital are valid, and fit on the cluster without its largest node."""

import re
from pathlib import Path

import pytest

from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import CloneSource, Desired
from qlop.model.guest.guest import GuestKind
from qlop.model.units import GIB
from tests.manifest.trees import file

ROOT = Path(__file__).parents[2] / "desired-state"
NODES_GIB = {"pve1": 24, "pve2": 32, "pve3": 24}


FILES = {
    path.relative_to(ROOT).as_posix(): path.read_bytes() for path in sorted(ROOT.rglob("*.*"))
}


def _load(files):
    return load(SourceTree(root=str(ROOT), files=tuple(file(files[path], path) for path in files)))


@pytest.fixture(scope="module")
def hospital() -> Desired:
    result = _load(FILES)
    assert result.findings == ()
    assert result.desired is not None
    return result.desired


def test_hospital_has_ten_services(hospital: Desired) -> None:
    assert set(hospital.services) == {
        "simrs",
        "simrs-db",
        "apm-registration",
        "apm-control-plan",
        "assets",
        "documents",
        "spk",
        "bpjs",
        "lb",
        "vpn",
    }
    assert len(hospital.guests) == 13
    assert set(hospital.cluster.nodes) == set(NODES_GIB)


def test_hospital_has_two_containers(hospital: Desired) -> None:
    containers = [
        guest.name for guest in hospital.guests.values() if guest.kind is GuestKind.CONTAINER
    ]

    assert containers == ["apm-control-plan", "documents"]


def test_guests_fit_without_the_largest_node(hospital: Desired) -> None:
    memory = sum(guest.memory_bytes for guest in hospital.guests.values())
    left = sum(NODES_GIB.values()) - max(NODES_GIB.values())
    usable = left * (1 - hospital.cluster.policy.memory_reserve_share)

    assert memory <= usable * GIB


def test_all_vms_are_clones(hospital: Desired) -> None:
    sources = {guest.source for guest in hospital.guests.values() if guest.kind is GuestKind.VM}

    assert all(isinstance(source, CloneSource) for source in sources)


@pytest.mark.parametrize(
    ("path", "at"),
    [(path, spec.end()) for path in FILES for spec in re.finditer(rb"(?m)^spec:\n", FILES[path])],
)
def test_one_typing_error_gives_one_finding(path, at):
    edited = FILES[path][:at] + b"  memroy: 1GiB\n" + FILES[path][at:]

    assert [one.message for one in _load({**FILES, path: edited}).findings] == [
        "unknown key memroy"
    ]
