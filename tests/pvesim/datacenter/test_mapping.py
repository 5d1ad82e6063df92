"""Mappings of devices and directories: ``PVE/API2/Cluster/Mapping`` of pve-manager."""

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab
from tests.pvesim.documented import CREDENTIAL, ROLES, granted

TOKEN = f"PVEAPIToken={CREDENTIAL}"
GPU = "id=10de:2204,node=pve1,path=0000:01:00"
PCI = "/cluster/mapping/pci"


def test_mapping_can_be_created_read_changed_and_deleted(lab: Lab) -> None:

    lab.must("POST", PCI, id="gpu", map=GPU, mdev=1)
    made = lab.get(f"{PCI}/gpu")
    lab.must("PUT", f"{PCI}/gpu", map=GPU, description="two", delete="mdev", digest=made["digest"])
    (listed,) = lab.get(PCI)

    assert (made["map"], made["mdev"], made["type"]) == ([GPU], 1, "pci")
    assert (listed["id"], listed["description"], listed.get("mdev")) == ("gpu", "two", None)
    lab.must("DELETE", f"{PCI}/gpu")
    lab.must("DELETE", f"{PCI}/gpu")
    assert lab.call("GET", f"{PCI}/gpu").reason == "mapping 'gpu' not found"


@pytest.mark.parametrize(
    ("method", "path", "form", "reason"),
    [
        ("POST", PCI, {"id": "gpu", "map": GPU},
         "create hardware mapping failed: pci ID 'gpu' already defined"),
        ("PUT", f"{PCI}/xx", {"description": "x"},
         "update hardware mapping failed: pci ID 'xx' does not exist"),
        ("PUT", f"{PCI}/gpu", {"delete": "map", "map": GPU},
         "update hardware mapping failed: unable to delete required option 'map'"),
        ("POST", "/cluster/mapping/dir", {"id": "dd", "map": "node=pve1,path=/nope"},
         "Path /nope does not exist"),
    ],
)  # fmt: skip
def test_invalid_mapping_is_refused(
    lab: Lab, method: str, path: str, form: dict[str, str], reason: str
) -> None:
    lab.must("POST", PCI, id="gpu", map=GPU)

    assert lab.call(method, path, **form).reason == reason


def test_check_node_reports_invalid_mapping(lab: Lab) -> None:
    lab.must("POST", PCI, id="gpu", map=GPU)
    lab.cluster.world.nodes["pve1"].unplugged = frozenset({"10de:2204"})

    (here,) = lab.get(PCI, **{"check-node": "pve1"})
    (there,) = lab.get(PCI, **{"check-node": "pve2"})

    (error,), (warning,) = here["checks"], there["checks"]
    assert error["message"] == "Invalid configuration: pci device '0000:01:00.0' not found\n"
    assert warning == {"severity": "warning", "message": "No mapping for node pve2."}


def test_mapping_is_hidden_without_privilege() -> None:
    lab = Lab(granted(cluster_spec.hospital(), ROLES))
    lab.must("POST", PCI, id="gpu", map=GPU)

    assert lab.call("GET", PCI, as_=TOKEN).value() == []
    assert lab.call("GET", f"{PCI}/gpu", as_=TOKEN).status == 403
    refused = lab.call("POST", PCI, as_=TOKEN, id="other", map=GPU)
    assert refused.reason == "Permission check failed (/mapping/pci, Mapping.Modify)"


def test_group_shows_its_members(lab: Lab) -> None:
    """``read_group`` and ``update_group`` in pve-access-control's ``PVE/API2/Group.pm``."""
    lab.must("POST", "/access/groups", groupid="ops")
    lab.must("POST", "/access/users", userid="eva@pve", groups="ops")

    lab.must("PUT", "/access/groups/ops", comment="night")

    assert lab.get("/access/groups/ops") == {"members": ["eva@pve"], "comment": "night"}
    assert lab.call("GET", "/access/groups/no").reason == "group 'no' does not exist"


def test_mapping_changes_only_with_current_digest(lab: Lab) -> None:
    here, lease = "node=pve1,path=/etc/pve", "/cluster/mapping/dir/lease"
    lab.must("POST", "/cluster/mapping/dir", id="lease", map=here, description="epoch=1")
    digest = lab.get(lease)["digest"]

    answers = [
        lab.call(
            "PUT", lease, map=here, description=f"epoch=2;holder={name}", digest=digest
        ).status
        for name in ("a", "b", "c")
    ]

    assert answers == [200, 500, 500]
    assert lab.get(lease)["description"] == "epoch=2;holder=a"
