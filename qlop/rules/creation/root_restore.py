"""Find the restores that only root@pam can make, and return the command for them.

PVE refuses a token the devices and mappings of a VM (``check_restore_permissions`` in
PVE/QemuServer.pm). It restores a container without bind mounts and without ``lxc.*`` lines
(``create_vm`` in PVE/API2/LXC.pm). All other options come back as they are in the backup, also
those that a token can't write: ``args``, hook scripts, serial ports, ``devN`` and ``features``.
"""

from collections.abc import Callable, Iterator, Mapping

from qlop.model.action.action import RestoreGuest
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.state import Identity
from qlop.model.guest import node_device
from qlop.model.guest.device import disk_text
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.guest.option import base_of
from qlop.model.guest.owner_mark import OwnerMark, mark_text, parse_mark
from qlop.model.observed.account import TokenRights
from qlop.model.observed.state import BackupContent, Observed
from qlop.model.observed.task_words import WAIT_FOR_TASK
from qlop.model.verdict import Held, Hold
from qlop.rules.config.root_only import command_line
from qlop.rules.creation import restored_disks
from qlop.rules.creation.restored_options import RestoredGuest

ReadRights = Callable[[], TokenRights | None]
"""Asks for the privileges of the token, and returns them. None: they are unknown."""

_RESTORES = TRAITS[Verb.RESTORE].tasks


def why_only_root(
    action: RestoreGuest, restored: RestoredGuest, observed: Observed, rights: ReadRights
) -> Held | None:
    """Return the hold of a restore that only root can make, None if the token can make it."""
    content = restored.content
    # A new VM does not get the disks of the node. The VM in the backup may still use them.
    is_other_vm = restored.identity is Identity.NEW and content.kind is GuestKind.VM
    why = refused(content, rights) if is_other_vm else reasons(content, rights)
    if not why:
        return None
    for task in observed.tasks:
        if task.verb in _RESTORES and task.user == "root@pam" and not task.exit_status:
            return Held(
                reason=Hold.TASK_RUNNING,
                message=f"Only root can restore this backup. Root is restoring guest {task.vmid}.",
                remedy=WAIT_FOR_TASK,
            )
    mark = parse_mark(action.params["description"])
    assert mark is not None, "each restored guest gets an owner mark"
    paths = {} if is_other_vm else restored_disks.node_paths(content)
    return Held(
        reason=Hold.DENIED,
        message=f"Only root can restore this backup: {'; '.join(why)}.",
        remedy=f"Run as root on {action.node}: `{command(action, mark, content, paths)}`. qlop"
        " then continues.",
    )


def is_tied(content: BackupContent) -> bool:
    """Return whether a guest uses devices or directories that only its own node has."""
    options = content.config.options
    paths = node_device.mounted_paths(options) or restored_disks.node_paths(content)
    return bool(paths or raw_devices(content)) or any(base_of(key) == "dev" for key in options)


def reasons(content: BackupContent, rights: ReadRights) -> list[str]:
    """Return why a token can't restore a guest as it was."""
    return [*refused(content, rights), *dropped(content)]


def refused(content: BackupContent, rights: ReadRights) -> list[str]:
    """Return why PVE refuses any restore of a backup by the token."""
    found = [f"{key} is a device of the node" for key in raw_devices(content)]
    for what, privilege, path, since in _privileges(content):
        if (known := rights()) is not None and known.lacks(privilege, path, since):
            found.append(f"the token lacks {privilege} on {path} for {what}")
    return found


def dropped(content: BackupContent) -> list[str]:
    """Return what a guest lacks after a restore by the token."""
    paths = restored_disks.node_paths(content)
    found = [f"{slot} is {disk.volume} of the node" for slot, disk in paths.items()]
    if lines := content.config.options.get("lxc"):
        keys = dict.fromkeys(one.partition(" ")[0] for one in str(lines).splitlines())
        found.append(f"the configuration has raw lines ({', '.join(keys)})")
    return found


def raw_devices(content: BackupContent) -> list[str]:
    """Return the USB and PCI devices that a VM uses without a mapping."""
    options = content.config.options
    return sorted(key for key in options if node_device.is_raw(key, options[key]))


def _privileges(content: BackupContent) -> Iterator[tuple[str, str, str, tuple[int, ...]]]:
    """Yield what needs a privilege, the privilege, its path, and the first version that checks it."""
    options = content.config.options
    if content.kind is GuestKind.CONTAINER:
        if options.get("unprivileged") != "1":
            yield "a privileged container", "Sys.Modify", "/", (9,)
        return
    for key, value in sorted(options.items()):
        if mapping := node_device.mapping_of(key, value):
            yield key, "Mapping.Use", mapping.path, ()
        elif key == "rng0" and not isinstance(value, str) and value.get("source") == "/dev/hwrng":
            yield key, "Mapping.Use", "/mapping/hwrng", (8, 4)


def command(
    action: RestoreGuest, mark: OwnerMark, content: BackupContent, paths: Mapping[str, Disk]
) -> str:
    """Return the command with which root makes a restore, and attaches ``paths``.

    The paths are attached afterwards, so that nothing is unpacked into them. The owner mark comes
    with them, so that qlop does not start the guest in between.
    """
    is_vm = action.kind is GuestKind.VM
    tool, vmid, notes = "qm" if is_vm else "pct", str(action.vmid), mark_text(mark)
    options = {key: value for key, value in action.params.items() if key != "description"}
    if paths or mark != content.config.mark:
        options["description"] = "Restore not finished" if paths else notes
    words = ["pct", "restore", vmid, action.volume]
    if is_vm:  # qmrestore accepts no options of the guest.
        words = ["qmrestore", action.volume, vmid]
        words = ["qm", "create", vmid, "--archive", action.volume] if options else words
    if action.storage:
        options["storage"] = action.storage
    if action.over_remains:
        options["force"] = "1"
    text = command_line(words, options)
    if not paths:
        return text
    attached = {
        slot: disk_text(disk.volume, None, disk.properties) for slot, disk in paths.items()
    }
    return f"{text} && {command_line([tool, 'set', vmid], {**attached, 'description': notes})}"
