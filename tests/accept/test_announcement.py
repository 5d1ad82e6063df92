"""Before its question, scripts/accept says which checks are not possible, and where."""

from accept import catalog, options
from accept.announcement import not_possible
from accept.survey import Cluster

STORAGES = {
    "ceph": {"type": "rbd", "content": "images", "shared": 1},
    "tank": {"type": "zfspool", "content": "images,rootdir"},
}


def trials(only: str, *, nodes: int = 3, has_qdevice: bool = False) -> list[catalog.Trial]:
    words = f"pve1 --bridge vmbr0 --storage ceph --storage tank --disturb-nodes --only {only}"
    names = [f"pve{number + 1}" for number in range(nodes)]
    cluster = Cluster(
        options=options.parse(words.split(), [one.name for one in catalog.CHECKS]),
        version="9.2.2",
        nodes=names,
        storages=dict.fromkeys(names, STORAGES),
        bridges={name: {"vmbr0"} for name in names},
        free_memory=0,
        has_firewall=False,
        has_qdevice=has_qdevice,
        may_manage_jobs=True,
    )
    return catalog.trials(cluster)


def lines(only: str, *, nodes: int = 3, has_qdevice: bool = False) -> list[str]:
    return not_possible(trials(only, nodes=nodes, has_qdevice=has_qdevice))


def test_check_that_runs_elsewhere_is_named_with_its_storage_and_kind():
    assert lines("create clone vlan replication") == [
        (
            "Not possible for containers on ceph, because the storage lacks the content type"
            " rootdir: create, clone."
        ),
        "Not possible here, because no --vlan is named: vlan.",
        "Not possible on ceph, because the storage is not local ZFS: replication.",
    ]


def test_one_of_two_nodes_is_rebooted_only_with_a_qdevice():
    (without,) = lines("maintain", nodes=2)

    assert without.endswith("and a third node or a QDevice: maintain.")
    assert lines("maintain", nodes=2, has_qdevice=True) == []


def test_other_type_of_guest_is_left_out_and_not_called_impossible():
    def due(guest_type: str) -> set[str]:
        found = trials(f"drift list-edit --guest-type {guest_type}")
        return {f"{one.check.name} {kind}" for one in found for kind in one.due}

    assert due("container") == {"drift container", "list-edit container"}
    assert due("vm") == {"drift vm"}
    assert lines("create --guest-type vm") == []
