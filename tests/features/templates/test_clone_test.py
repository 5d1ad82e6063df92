"""What the report of a clone means for its template."""

from dataclasses import replace

import pytest

from qlop.features.templates.plan.clone_test import _fault
from qlop.model.features.templates import BootReport
from qlop.model.guest.build_mark import Build, Stage
from qlop.model.units import GIB
from qlop.rules.ownership.built_templates import TemplateVm
from tests import builders as b

GOOD = BootReport(
    is_finished=True,
    machine_id="a1",
    has_test_key=True,
    addresses=("10.0.0.9/24", "2001:db8::9/64"),
    root_bytes=5 * GIB,
)


def vm(stage, detail, address="dhcp"):
    guest = b.guest(config=b.config(b.mark(), options={"ipconfig0": {"ip": address}}))
    build = Build(version=1, digest="0000000a", stage=stage, detail=detail)
    return TemplateVm(replica=("template/base", 1), guest=guest, template="base", build=build)


@pytest.mark.parametrize(
    ("address", "changes", "fault"),
    [
        ("10.0.0.9/24", {}, ""),
        ("2001:DB8:0::9/64", {}, ""),
        ("dhcp", {}, ""),
        ("10.0.0.8/24", {}, "cloud-init has not set 10.0.0.8/24"),
        ("dhcp", {"addresses": ()}, "cloud-init has not set an address"),
        ("dhcp", {"errors": ("a", "b")}, "cloud-init has failed in a clone: a; b"),
        ("dhcp", {"has_test_key": False}, "cloud-init has not set the user and its SSH key"),
        ("dhcp", {"machine_id": ""}, "a clone has no machine id"),
        ("dhcp", {"root_bytes": 4 * GIB}, "the root file system does not grow with its disk"),
    ],
)
def test_first_clone_must_have_all_that_cloud_init_sets(address, changes, fault):
    clone, tested = vm(Stage.TEST, "1", address), vm(Stage.CLEANED, str(4 * GIB))

    assert _fault(replace(GOOD, **changes), clone, tested) == fault


def test_two_clones_without_an_ssh_server_pass():
    assert _fault(GOOD, vm(Stage.TEST, "2"), vm(Stage.HALF_TESTED, "0123456789ab,")) == ""
