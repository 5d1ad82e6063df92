"""List the steps after which PVE HA starts qlop's VM on another node if its node fails."""

from qlop.model import privileges
from qlop.model.privileges import Feature
from qlop.render import pveum


def steps(token_id: str) -> list[tuple[str, list[str]]]:
    """Return each step, with its commands for root on a node."""
    return [
        (
            "Run qlop in a VM of a cluster with at least three nodes. List all nodes in api.endpoints.",
            [],
        ),
        ("Keep the manifests in git, on a server outside this VM.", []),
        (
            "Open a shell as root on the node of this VM. Write its VMID, and the name of another node:",
            ["vmid=100 target=pve2"],
        ),
        (
            "Set up the lease, so that a copy of this VM changes nothing. This can be repeated:",
            pveum.role_commands(privileges.grants_of([Feature.LEASE]), token_id),
        ),
        (
            "Put all disks of the VM on shared storage. Or, with local ZFS, replicate them every 15 minutes:",
            [
                "pvesh create /cluster/replication --id $vmid-0 --type local --target $target --schedule '*/15'"
            ],
        ),
        (
            "With replication, repeat this for each further node, with the ids $vmid-1, $vmid-2 and so on.",
            [],
        ),
        (
            "Add the VM to PVE HA. From then on, its node reboots itself if it loses the quorum:",
            ["pvesh create /cluster/ha/resources --sid vm:$vmid --state started"],
        ),
        (
            "Run `qlop doctor` in the VM. Then migrate the VM once, to see that it works on another node.",
            [],
        ),
    ]


def steps_text(token_id: str) -> list[str]:
    """Return the steps as numbered lines."""
    return [
        row
        for number, (text, commands) in enumerate(steps(token_id), start=1)
        for row in (f"{number}. {text}", *(f"     {command}" for command in commands))
    ]
