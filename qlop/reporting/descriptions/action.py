"""Show an action and its result in one line.

An action has only new values, and some are secrets. So ``action_text`` names only the keys.
"""

from typing import assert_never

from qlop.model.action import action as act
from qlop.model.action.action import Action
from qlop.model.action.verb import verb_of
from qlop.model.archives import backup_job
from qlop.model.cluster.cluster_object import HA_MODE
from qlop.model.desired.source_name import source_text
from qlop.model.guest import source_file, wording
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.history.records import AnyIntended, Finished, Intended, Outcome
from qlop.model.observed.ha_objects import RUN_ON
from qlop.model.plan import change_text
from qlop.model.plan.plan import Planned
from qlop.model.subject import service_of_access
from qlop.model.text.duration import duration_text
from qlop.model.units import format_size

SUMMARY_VALUES_MAX = 100
"""Many messages repeat a summary. So longer values go into the reason."""

_KINDS = {GuestKind.VM: "VM", GuestKind.CONTAINER: "container"}
_MODES = {
    MigrationMode.ONLINE: "live",
    MigrationMode.OFFLINE: "stopped",
    MigrationMode.RESTART: "by restarting it",
}


def action_text(action: Action, *, with_keys: bool = True) -> str:  # noqa: C901, PLR0912 - one case for each action
    """Return the effect of an action: ``start simrs-1 (10001) on pve1``."""
    keys = f": {names}" if with_keys and (names := _keys_text(action)) else ""
    if isinstance(action, act.EditObject) and HA_MODE in action.options:
        return f"{action.options[HA_MODE]} the maintenance mode of PVE HA on {action.about.name}"
    if isinstance(action, act.EditObject) and (service := service_of_access(action.subject)):
        mode = action.options.get("mode")
        return f"set the firewall rules of {service} ({mode or 'last valid version'})"
    if (
        isinstance(action, act.AddObject | act.RemoveObject)
        and source_file.VOLUME in action.options
    ):
        file = f"{action.options[source_file.VOLUME]} on {action.options[source_file.NODE]}"
        if isinstance(action, act.RemoveObject):
            return f"delete {file}"
        origin = action.options[source_file.ORIGIN]
        return f"download {origin} to {file}" if origin else f"upload {file}"
    if storage := backup_job.storage_in(action.subject):
        return f"let the retention of storage {storage} delete backups"
    if isinstance(action, act.EditObject) and RUN_ON in action.options:
        return f"run {action.subject} again"
    if isinstance(action, act.AddObject | act.EditObject | act.RemoveObject):
        return f"{verb_of(action).value} {action.subject}{keys}"
    guest = f"{action.subject} ({action.vmid})"
    match action:
        case act.CreateGuest():
            return f"create {_KINDS[action.kind]} {guest} on {action.node}"
        case act.CloneGuest():
            linked = "" if action.full else "linked "
            return f"clone {linked}template {action.source} to {guest} on {action.target}"
        case act.RestoreGuest():
            return f"restore {guest} on {action.node} from {action.volume}"
        case act.ConfigureGuest():
            return f"configure {guest}{keys}"
        case act.ResizeDisk():
            return f"grow {action.slot} of {guest} to {format_size(action.size_bytes)}"
        case act.RegenerateCloudInit():
            return f"regenerate the cloud-init drive of {guest}"
        case act.AssignPool():
            change = f"take {guest} out of" if action.leaves else f"put {guest} into"
            return f"{change} pool {action.pool}"
        case act.MarkForReplacement():
            return f"replace {guest} by a guest built from {source_text(action.build)}"
        case act.ReassignDisk():
            return f"move {action.slot} of {guest} to {action.successor}"
        case act.MoveDisk():
            return f"move {action.slot} of {guest} to storage {action.storage}"
        case act.DeleteOldDisk():
            return f"delete the old disk {action.volume} of {guest}"
        case act.SetServers():
            return f"update the list of backend servers in {guest}"
        case act.WriteFile():
            return f"write {action.file.path} in {guest}"
        case (
            act.ProvisionGuest()
            | act.UpdatePackages()
            | act.CheckSoftware()
            | act.GrowFileSystems()
        ):
            return _run_text(action, guest)
        case act.RestartUnit():
            return f"restart {action.unit} in {guest}"
        case act.RebootGuest() | act.RestartGuest() if action.force_stop:
            return f"{verb_of(action).value} {guest} on {action.node}, by force if necessary"
        case (
            act.StartGuest()
            | act.ResumeGuest()
            | act.RebootGuest()
            | act.RestartGuest()
            | act.ResetGuest()
        ):
            return f"{verb_of(action).value} {guest} on {action.node}"
        case act.ShutdownGuest():
            force = ", by force if necessary" if action.force_stop else ""
            return f"shut down {guest} on {action.node}{force}"
        case act.MigrateGuest():
            return f"migrate {guest} from {action.node} to {action.target}, {_MODES[action.mode]}"
        case act.CreateSnapshot():
            return f"take a snapshot named {action.snapshot} of {guest}"
        case act.DeleteSnapshot():
            return f"delete snapshot {action.snapshot} of {guest}"
        case act.RollbackSnapshot():
            return f"roll {guest} back to snapshot {action.snapshot}, its disks included"
        case act.BackUpGuest():
            return f"back up {guest} to {action.storage}"
        case act.DeleteBackup():
            return f"delete backup {action.volume} of {guest}"
        case act.ProtectBackup():
            verb = "protect" if action.protected else "stop protecting"
            return f"{verb} backup {action.volume} of {guest}"
        case act.DestroyGuest():
            return f"destroy {guest} and its disks on {action.node}"
        case act.StopCopy() | act.DeleteCopy():
            noun = "" if template_in_name(action.subject) else "the copy "
            verb = "stop" if isinstance(action, act.StopCopy) else "delete"
            return f"{verb} {noun}{guest} on {action.node}"
        case act.CleanIdentity():
            return f"remove the machine id and the host keys from {guest}"
        case act.MakeTemplate():
            return f"convert {guest} on {action.node} to a template"
        case _ as never:
            assert_never(never)


def _keys_text(action: Action) -> str:
    """Return the keys that an action writes. Empty if it is no such write."""
    if isinstance(action, act.ConfigureGuest):
        keys = sorted(wording.option_names(action.kind, action.set))
        keys += (f"without {one}" for one in wording.option_names(action.kind, action.delete))
    elif isinstance(action, act.EditObject):
        keys = sorted(change_text.object_key(action.about.kind, one) for one in action.options)
    else:
        return ""
    return ", ".join(keys)


def _mount_text(mount: act.Mount) -> str:
    if mount.new_file_system:
        return f"format {mount.slot} ({mount.new_file_system}) if it is blank, mount it at {mount.path}"
    return f"mount the existing file system of {mount.slot} at {mount.path}"


def _is_work(action: act.GrowFileSystems, mount: act.Mount) -> bool:
    """Return whether a run may change this mount. A run for missing mounts only checks the others."""
    return not action.remounts or mount.slot in action.remounts or bool(mount.new_file_system)


def _run_text(action: act.RunAction, guest: str) -> str:
    if isinstance(action, act.GrowFileSystems):
        parts = [_mount_text(mount) for mount in action.mounts if _is_work(action, mount)]
        if slots := ", ".join(slot for slot, _, _ in action.disks):
            parts.append(f"grow the file systems on {slots}")
        return f"{', '.join(parts)} in {guest}"
    provision, is_check = action.provision, isinstance(action, act.CheckSoftware)
    if provision is None:
        return f"check for updates in {guest}" if is_check else f"update the packages in {guest}"
    if is_check:
        return f"compare {guest} with {provision.title}"
    version = "" if action.basis == provision.digest else "the previous version of "
    return f"run {version}{provision.title} in {guest}"


def planned_text(planned: Planned) -> str:
    """Return an action with its values: ``configure web (10000): memory 2GiB -> 4GiB``."""
    values = change_text.values_text(planned)
    text = action_text(planned.action, with_keys=not values)
    return f"{text}: {values}" if values else text


def written_text(planned: Planned) -> str:
    """Return the values of a write, or only its keys if the values are too long for a summary."""
    values = change_text.values_text(planned)
    return values if 0 < len(values) <= SUMMARY_VALUES_MAX else _keys_text(planned.action)


def summary_and_reason(planned: Planned) -> tuple[str, str]:
    """Return the two texts that the journal keeps of an action. One of them has the values."""
    is_write = isinstance(planned.action, act.ConfigureGuest | act.EditObject)
    if is_write and len(change_text.values_text(planned)) <= SUMMARY_VALUES_MAX:
        return planned_text(planned), planned.reason
    return action_text(planned.action), change_text.full_reason(planned)


def started_text(intended: AnyIntended) -> str:
    """Return the effect of an action that starts, and the reason for it."""
    return f"{intended.summary}: {intended.reason}" if intended.reason else intended.summary


def outcome_text(intended: AnyIntended, finished: Finished) -> str:
    """Return the effect of an action that has ended, and its result."""
    match finished.outcome:
        case Outcome.SUCCEEDED:
            took = duration_text(finished.at - intended.at)
            note = f"; {finished.message}" if finished.message else ""
            return f"{intended.summary}: done in {took}{note}"
        case Outcome.FAILED:
            return f"{intended.summary}: failed: {finished.message}"
        case Outcome.SUPERSEDED:
            return f"{intended.summary}: not sent: {finished.message}"
        case Outcome.UNKNOWN:
            subject = "the guest" if isinstance(intended, Intended) else intended.subject
            return (
                f"{intended.summary}: {finished.message}; no other change is made"
                f" to {subject} until the result is known"
            )
        case _ as never:
            assert_never(never)
