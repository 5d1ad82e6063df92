"""Print the commands that create the token, and those that remove it."""

from accept.options import NAME, Options

READ = "Sys.Audit Sys.Syslog VM.Audit Datastore.Audit Pool.Audit Mapping.Audit SDN.Audit"
GUESTS = (
    "Pool.Allocate VM.Allocate VM.Clone VM.Backup VM.Migrate VM.PowerMgmt VM.Snapshot"
    " VM.Config.CDROM VM.Config.CPU VM.Config.Cloudinit VM.Config.Disk VM.Config.HWType"
    " VM.Config.Memory VM.Config.Network VM.Config.Options"
)
_ROLES = {
    "Read": READ,
    "Guests": GUESTS,
    "Downloads": "Sys.AccessNetwork",
    "Disks": "Datastore.AllocateSpace",
    "Files": "Datastore.AllocateSpace Datastore.AllocateTemplate Datastore.Allocate",
    "Network": "SDN.Use",
    "Backups": "VM.Backup",
    "Jobs": "Sys.Modify",
    "Ha": "Sys.Console",
    "Reboot": "Sys.PowerMgmt",
}
_USER = f"{NAME}@pve"


def for_cleanup(options: Options) -> list[tuple[str, str]]:
    """Return the grants without which PVE would hide things of a run."""
    return [
        (f"/pool/{NAME}", "Guests"),
        (f"/storage/{NAME}", "Files"),
        *([(f"/storage/{options.backup_storage}", "Disks")] if options.backup_storage else []),
        *((f"/storage/{name}", "Read") for name in options.storages),
    ]


def grants(options: Options) -> list[tuple[str, str]]:
    """Return each path with the role that the token needs there, besides reading."""
    bridges = filter(None, (options.bridge, options.test_bridge))
    return [
        *(
            (f"/storage/{name}", "Files" if options.power_off else "Disks")
            for name in options.storages
        ),
        *(one for one in for_cleanup(options) if one[1] != "Read"),
        *([("/vms", "Backups")] if options.restore_deleted else []),
        *(
            [(f"/storage/{options.backup_storage}", "Files")]
            if options.jobs and options.backup_storage
            else []
        ),
        *((f"/sdn/zones/localnetwork/{name}", "Network") for name in bridges),
        *([] if options.skip_images else [("/nodes", "Downloads")]),
        *([("/", "Jobs")] if options.jobs else []),
        *([("/", "Ha"), ("/nodes", "Reboot")] if options.disturb_nodes else []),
    ]


def privileges(role: str) -> set[str]:
    """Return the privileges of a role."""
    return set(_ROLES[role].split())


def commands(options: Options) -> str:
    """Return a script for root on a node. It replaces the token of an earlier run."""
    grant = f"--users {_USER} --roles QlopAccept"
    append = "pveum role modify QlopAcceptGuests --append 1 --privs"
    lines = [
        "# Run this as root on a node. The token can read the cluster, and change the guests in its pool.",
        "# It replaces the token of an earlier run, so wait until that run has ended.",
        *(f"# {line}" for line in warnings(options)),
        f"pveum user delete {_USER} 2>/dev/null",
        f"pveum user add {_USER} --comment 'acceptance tests of qlop'",
        f"pveum pool add {NAME} 2>/dev/null",
        f"pvesm add dir {NAME} --path /var/lib/{NAME} --content iso,vztmpl,import 2>/dev/null",
        *(f"pveum role add QlopAccept{n} --privs '{p}' 2>/dev/null" for n, p in _ROLES.items()),
        f"{append} 'VM.GuestAgent.Audit VM.GuestAgent.Unrestricted VM.Replicate' 2>/dev/null || {append} VM.Monitor",
        f"pveum acl modify / {grant}Read",
    ]
    for path, role in grants(options):  # Roles on a path replace those from above.
        roles = f"{role} --propagate 0" if path == "/" else f"Read,QlopAccept{role}"
        lines.append(f"pveum acl modify {path} {grant}{roles}")
    if options.jobs:
        lines.append(
            f"pveversion | grep -q manager/8 && pveum acl modify /storage {grant}Read && pveum acl modify /storage {grant}Files --propagate 0"
        )
    return "\n".join([
        *lines,
        f"pveum user token add {_USER} run --privsep 0",
        "# Save the `value` in a file, and copy /etc/pve/pve-root-ca.pem to this machine.",
        "# Then run scripts/accept again, and add: --token-file FILE --ca-file pve-root-ca.pem",
        "#",
        "# After your last run, this removes the token:",
        f"#   pveum user delete {_USER}; pveum pool delete {NAME}; pvesm remove {NAME}",
        f"#   for role in {' '.join(_ROLES)}; do pveum role delete QlopAccept$role; done",
    ])  # fmt: skip


def warnings(options: Options) -> list[str]:
    """Return what the token can do outside its pool."""
    lines = []
    if options.restore_deleted:
        lines += [
            "It can back up and restore ALL guests, and delete their backups. Otherwise PVE hides the",
            "backups of a deleted guest.",
        ]
    if options.jobs:
        lines += [
            "It can change ALL backup jobs and the firewall, and delete everything on the backup storage.",
            "On PVE 8, it can change all replication jobs and storages. PVE requires this for any job.",
        ]
    if options.disturb_nodes:
        lines.append("It can change all HA resources, and reboot the nodes.")
    if options.power_off:
        lines.append(
            "It can delete all volumes on each --storage, because a failover leaves one behind."
        )
    return lines
