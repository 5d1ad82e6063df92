"""Say when a value that PVE has stored arrives inside an existing guest.

VMs: PVE writes the cloud-init drive at each start. cloud-init sets the host name at each boot, the
network whenever the instance id changes, and all else once for each id (``cloudinit/stages.py``).
cloudbase-init sets everything once for each id. Containers: ``pre_start_hook`` and
``post_create_hook`` (PVE/LXC/Setup/Base.pm). Options that PVE keeps pending are not here: qlop reboots for them.
"""

from dataclasses import dataclass, replace

from qlop.model.desired.state import BackupSource, CloneSource, DesiredGuest, ExistingSource
from qlop.model.guest.device import CLOUD_INIT_KEYS, CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.option import base_of
from qlop.model.observed import file_systems
from qlop.model.observed.state import GuestConfig
from qlop.model.outcomes.changed_key import GROW_KEY, VM_SSH_KEYS, Leftover
from qlop.model.outcomes.key_outcome import EACH_GUEST, TakesEffect
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.rules.config import drives, name_servers
from qlop.rules.config.instance_id import Standing, has_cloudbase
from qlop.rules.outcomes import keys, logins
from qlop.rules.ownership import marks
from qlop.rules.reverts import fields


@dataclass(frozen=True, slots=True)
class Reach:
    """How far a value gets after qlop has done all that it can."""

    outcome: TakesEffect
    reason: str = ""
    remedy: str = ""
    leftover: Leftover | None = None
    step: Leftover | None = None

    @property
    def after_boot(self) -> Reach:
        """Return how far a value that waits for a boot has got after that boot."""
        if self.leftover is not None:
            return Reach(TakesEffect.NEW_GUEST_ONLY, self.leftover.reason, self.leftover.remedy)
        if self.step is not None:
            return Reach(TakesEffect.NOW, self.step.reason, self.step.remedy)
        return ARRIVES


ARRIVES = Reach(TakesEffect.NOW)
NO_DRIVE = Reach(
    TakesEffect.NO_EFFECT,
    "The VM has no cloud-init drive.",
    "Make the change inside the VM. If cloud-init is installed there, you can write"
    " cloudInit.storage instead, so that qlop adds the drive.",
)
NO_CLOUD_INIT = Reach(
    TakesEffect.NO_EFFECT,
    "The manifest of the VM has no cloudInit, so qlop does not write this value.",
    "Make the change inside the VM. If the VM uses cloud-init, you can add cloudInit instead.",
)
NO_AGENT = Reach(
    TakesEffect.NO_EFFECT,
    "qlop writes files through the guest agent, and a container has no guest agent.",
    "Write the files inside the container yourself, or let a script under provision do that.",
)
NEW_DRIVE = Reach(
    TakesEffect.NOW,
    "The VM reads the new drive only if cloud-init is installed there, and qlop can't see that.",
    "Check in the VM that it has got its keys and its other values. If not, set them there.",
)
_INSIDE = "Make the change inside the guest."
_RESTART = f"Run `qlop restart {EACH_GUEST}`."
_RESTART_VM = f"{_RESTART} qlop can't see a reboot from inside the VM."
_HOST_KEYS = ", and then creates new SSH host keys."
_OF_USER_DATA = frozenset({"ciuser", PASSWORD_OPTION, "sshkeys", "ciupgrade"})
_ONCE_FOR_EACH_ID = frozenset({*_OF_USER_DATA, "cicustom.user"})
_OF_WINDOWS_META_DATA = frozenset({PASSWORD_OPTION, "sshkeys"})
_DNS = name_servers.OPTIONS
_AT_CREATION = {
    keys.SSH_KEYS: logins.keys_by_hand(logins.IN_CONTAINER),
    keys.PASSWORD: "Run passwd in the container.",
}
_SET_UP_BY_PVE = frozenset({*_DNS, "timezone", *_AT_CREATION})
_UNCHANGED = Reach(TakesEffect.NOW, "The VM has not booted since it had this value.")
_DOUBT = (
    "cloud-init skips this value if the VM has booted with the same values before, and qlop does"
    " not know all its boots."
)
_UNMANAGED = "PVE writes no file into a container with osType: unmanaged."
_FROM_DHCP = Reach(
    TakesEffect.NO_EFFECT,
    "The DHCP client of the container overwrites the resolv.conf that PVE writes.",
    "Change them on the DHCP server. If the container keeps PVE's file,"
    f" run `qlop approve {EACH_GUEST}`.",
)
_WINDOWS_WITHOUT_FIXED_ADDRESS = Reach(
    TakesEffect.NO_EFFECT,
    "PVE gives Windows name servers only for a card with a fixed address.",
    "Change them on the DHCP server, or inside the VM if it uses none.",
)
_WITHOUT_FIXED_ADDRESS = Reach(
    TakesEffect.NO_EFFECT,
    "With netplan, as in Debian and Ubuntu, cloud-init sets name servers and search domains only"
    " for a card with a fixed address.",
    f"{_WINDOWS_WITHOUT_FIXED_ADDRESS.remedy} In AlmaLinux and other systems without netplan,"
    f" run `qlop restart {EACH_GUEST}` instead.",
)
_ALSO_FROM_DHCP = Leftover(
    reason="The guest may also use the name servers and search domains of its DHCP server.",
    remedy="If that server sends any, change them on the DHCP server too.",
)
_NOTES = {
    _UNMANAGED: "no effect, because PVE writes no file into a container with osType: unmanaged",
    _FROM_DHCP.reason: "no effect, because the DHCP server sets the name servers",
    _WINDOWS_WITHOUT_FIXED_ADDRESS.reason: "no effect, because the VM has no fixed address",
    _WITHOUT_FIXED_ADDRESS.reason: "no effect with netplan, because the VM has no fixed address",
}
"""The lasting note for each reason why a guest does not use its name servers or its time zone."""


def is_of_cloud_init(field: str) -> bool:
    """Return whether only cloud-init reads a field of a VM. PVE itself uses the name too."""
    option = fields.key_of(field)
    return base_of(option) == "ipconfig" or (option in CLOUD_INIT_KEYS and option != "name")


def has_drive(want: DesiredGuest, have: GuestConfig) -> bool:
    """Return whether a VM has a cloud-init drive, or gets one."""
    is_declared = any(disk.volume == CLOUD_INIT_VOLUME for disk in want.disks)
    return is_declared or bool(drives.cloud_init_slot(have)) or marks.is_pending(have)


def never(want: DesiredGuest, have: GuestConfig | None, field: str) -> Reach | None:
    """Return why not even a new guest like this one reads a field, None if it does."""
    if want.kind is GuestKind.CONTAINER:
        if field in _SET_UP_BY_PVE and name_servers.is_unmanaged(want, have):
            return Reach(TakesEffect.NO_EFFECT, _UNMANAGED, _AT_CREATION.get(field, _INSIDE))
        return _FROM_DHCP if field in _DNS and name_servers.are_ignored(want, have) else None
    found = _never_in_vm(want, have, field) if is_of_cloud_init(field) else None
    if found is not None and field == "sshkeys":
        return replace(found, remedy=f"{found.remedy} {logins.LOGIN_FIRST}")
    return found


def _never_in_vm(want: DesiredGuest, have: GuestConfig | None, field: str) -> Reach | None:
    if have is not None and not has_drive(want, have):
        return NO_DRIVE
    is_cloudbase = _has_cloudbase(want, have)
    is_in_meta_data = is_cloudbase and field in _OF_WINDOWS_META_DATA
    is_in_user_data = field in _OF_USER_DATA and not is_in_meta_data
    is_in_network_data = field in _DNS or field.startswith("ipconfig")
    for part, is_in_part in (("user", is_in_user_data), ("network", is_in_network_data)):
        if is_in_part and _snippet(want, have, part):
            reason = f"The snippet of cloudInit.{part}Data replaces this value."
            return Reach(TakesEffect.NO_EFFECT, reason, "Write the value into the snippet.")
    if field in _DNS and name_servers.are_ignored(want, have):
        return _WINDOWS_WITHOUT_FIXED_ADDRESS if is_cloudbase else _WITHOUT_FIXED_ADDRESS
    if field == "searchdomain" and is_cloudbase:
        return Reach(TakesEffect.NO_EFFECT, "PVE gives Windows no search domains.", _INSIDE)
    return None


def reach(
    want: DesiredGuest,
    have: GuestConfig | None,
    field: str,
    value: str,
    *,
    is_unread: bool = False,
    standing: Standing = Standing.UNSURE,
) -> Reach:
    """Return when an existing guest gets a new value. ``have`` is None if it could not be read.

    ``is_unread``: the present value in PVE still waits for a boot.
    """
    if found := never(want, have, field):
        return found
    if want.kind is GuestKind.CONTAINER:
        return _beside_dhcp(want, have, field, _in_container(want, have, field, value))
    is_host_name = field == "name" and have is not None and has_drive(want, have)
    if not is_of_cloud_init(field) and (not is_host_name or _snippet(want, have, "user")):
        return ARRIVES
    if found := _without_new_run(want, have, field, value, standing):
        return found
    if standing is Standing.UNCHANGED:
        return _UNCHANGED
    if found := skipped(want, have, field, value, standing):
        return found

    found = _by_cloud_init(want, have, field, standing)
    if field == "sshkeys" and have is not None and _present_keys(have) - logins.bodies(value):
        # PVE may have a key from an earlier commit that the VM has not read.
        return _without_old_key(want, have, value, found, is_unread=is_unread)
    return found


def skipped(
    want: DesiredGuest, have: GuestConfig | None, field: str, value: str, standing: Standing
) -> Reach | None:
    """Return how a VM gets a value that cloud-init skips for a known instance, else None."""
    if standing is not Standing.KNOWN or have is None or not _is_set_once(want, have, field):
        return None
    reason = "cloud-init skips this value, because the VM has had the same values before."
    remedy = logins.by_hand(field)
    if not _has_cloudbase(want, have):
        remedy += f" {logins.CLEAN}"
    if field == "sshkeys" and _present_keys(have) - logins.bodies(value):
        remedy += f" {logins.LOGIN_FIRST}"
    return Reach(TakesEffect.NEW_GUEST_ONLY, reason, remedy)


def of_size(
    want: DesiredGuest, have: GuestConfig | None, slot: str, by_hand: str, *, grows: bool
) -> Reach:
    """Return when a VM can use the new size of a disk. ``grows``: it has ``growFilesystems``."""
    if have is not None and marks.is_pending(have):
        return ARRIVES
    reason = "The disk grows, but not the file system on it."
    obstacle = obstacle_of(want, have, slot)
    if obstacle is None and grows:
        return when_running(want)
    if obstacle is None:
        return Reach(TakesEffect.NOW, reason, f"{by_hand} Or write {GROW_KEY}: true.")
    if grows:
        remedy = f"{by_hand} {obstacle.remedy}".rstrip()
        return Reach(TakesEffect.NOW, f"{reason} {obstacle.reason}", remedy)
    if obstacle.remedy and have is not None and not have.runs_with_agent:
        by_hand += f" With a guest agent, {GROW_KEY}: true does this."
    return Reach(TakesEffect.NOW, reason, by_hand)


def of_grow_key(want: DesiredGuest, have: GuestConfig | None) -> Reach:
    """Return when ``growFilesystems: true`` takes effect."""
    if have is None or marks.is_pending(have):
        return ARRIVES
    sized = [disk.slot for disk in want.disks if disk.size_bytes]
    if not sized:
        reason = "No disk has a size in the manifest."
        return Reach(TakesEffect.NO_EFFECT, reason, "Write the size of each disk that may grow.")
    obstacles = [obstacle_of(want, have, slot) for slot in sized]
    if obstacles[0] is None or None in obstacles:
        return when_running(want)
    remedy = obstacles[0].remedy or "After a disk has grown, grow its file system in the VM."
    return Reach(TakesEffect.NO_EFFECT, obstacles[0].reason, remedy)


def obstacle_of(
    want: DesiredGuest, have: GuestConfig | None, slot: str
) -> file_systems.Obstacle | None:
    """Return why qlop can't mount or grow the file system on a disk."""
    if have is None or marks.is_pending(have):
        in_vm = _foreseen(want, slot)
    else:
        in_vm = file_systems.obstacle(have, slot)
    if in_vm is None and want.change_policy.forbids_hot:
        reason = "The manifest forbids changes while the VM runs."
        return file_systems.Obstacle(reason, "Write changes: {impact: {hot: ask}}.")
    return in_vm


def _foreseen(want: DesiredGuest, slot: str) -> file_systems.Obstacle | None:
    """Return the obstacle of a VM by its manifest. Its source may give it an agent."""
    agent = want.options.get("agent", {})
    enabled = agent if isinstance(agent, str) else agent.get("enabled")
    may_inherit = enabled is None and isinstance(
        want.source, BackupSource | CloneSource | ExistingSource
    )
    return file_systems.obstacle_in(
        want.options.get("ostype"), slot, has_agent=enabled == "1" or may_inherit
    )


def when_running(want: DesiredGuest) -> Reach:
    """Return when a change arrives that qlop makes only in a running VM."""
    if want.power is Power.STOPPED:
        return _at_boot(want, "qlop mounts and grows file systems only in a running VM.")
    return ARRIVES


def _is_set_once(want: DesiredGuest, have: GuestConfig | None, field: str) -> bool:
    if _has_cloudbase(want, have):
        return field == "name" or is_of_cloud_init(field)
    return field in _ONCE_FOR_EACH_ID


def _without_new_run(
    want: DesiredGuest, have: GuestConfig | None, field: str, value: str, standing: Standing
) -> Reach | None:
    """Return why no boot gives an existing VM a value that a new one gets, None if one does."""
    if field == "cicustom.vendor":
        reason = "cloud-init does not run again for other vendor data."
        return Reach(TakesEffect.NEW_GUEST_ONLY, reason, _INSIDE)
    if field not in {"name", "cicustom.meta"} and _snippet(want, have, "meta"):
        reason = "cloud-init does not run again, because cloudInit.metaData has the instance id."
        remedy = f"Write another instance-id into that snippet. {_RESTART_VM}"
        if field == "sshkeys":
            remedy += f" {logins.LOGIN_FIRST}"
        return Reach(TakesEffect.NEW_GUEST_ONLY, reason, remedy)
    keeps_id = standing is Standing.SAME_ID or have is None
    if field in _OF_WINDOWS_META_DATA and keeps_id and _snippet(want, have, "user"):
        reason = "With the snippet of cloudInit.userData, Windows reads this value only once."
        remedy = logins.keys_by_hand(logins.IN_VM) if field == "sshkeys" else _INSIDE
        return Reach(TakesEffect.NEW_GUEST_ONLY, reason, remedy)
    is_unchanged = standing is Standing.UNCHANGED
    if field in {"ciuser", PASSWORD_OPTION} and not value and not is_unchanged:
        reason = "cloud-init removes no user and no password."
        return Reach(TakesEffect.NEW_GUEST_ONLY, reason, _INSIDE)
    return None


def _by_cloud_init(
    want: DesiredGuest, have: GuestConfig | None, field: str, standing: Standing
) -> Reach:
    """Return a value that waits for a boot, with what a person has to do after it."""
    what = "sets the host name" if field == "name" else "applies the change"
    ending = "." if standing is Standing.KNOWN else _HOST_KEYS
    reason = f"cloud-init {what} only at a boot{ending}"
    if field != "name" and have is not None and not drives.cloud_init_slot(have):
        reason += " It must be installed in the VM."
    boot = _at_boot(want, reason)
    if standing is Standing.UNSURE and _is_set_once(want, have, field):
        return _with_step(boot, Leftover(reason=_DOUBT, remedy=logins.by_hand(field)))
    return _beside_dhcp(want, have, field, boot)


def _beside_dhcp(want: DesiredGuest, have: GuestConfig | None, field: str, found: Reach) -> Reach:
    """Add the step on the DHCP server, if that server may send the same value."""
    if field in _DNS and name_servers.has_dhcp(want, have):
        return _with_step(found, _ALSO_FROM_DHCP)
    return found


def _with_step(found: Reach, step: Leftover) -> Reach:
    reason = f"{found.reason} {step.reason}".lstrip()
    remedy = f"{found.remedy} {step.remedy}".lstrip()
    return replace(found, reason=reason, remedy=remedy, step=step)


def _without_old_key(
    want: DesiredGuest, have: GuestConfig, value: str, boot: Reach, *, is_unread: bool
) -> Reach:
    """Return when a VM gets a list of SSH keys that lacks one of its present keys."""
    wanted = logins.bodies(value)
    plain = _at_boot(want, boot.reason).remedy
    if wanted and _has_cloudbase(want, have):
        first = f"Add each new SSH key to {logins.IN_VM}, and log in with a key that stays."
        reason = f"{boot.reason} In Windows, that boot removes all other keys."
        return replace(boot, reason=reason, remedy=f"{first} {plain}")
    found = replace(
        boot,
        reason=f"{boot.reason} {logins.OLD_KEY.reason}",
        remedy=f"{plain} {logins.OLD_KEY.remedy}",
        leftover=logins.OLD_KEY,
    )
    has_new_key = wanted if is_unread else wanted - _present_keys(have)
    return found if has_new_key else found.after_boot


def of_keys_for_vms(want: DesiredGuest, before: str, now: str) -> Reach | None:
    """Return what a container misses of new default keys for VMs, None if it misses nothing."""
    own = logins.bodies(want.create_options.get("ssh-public-keys", ""))
    added = logins.bodies(now) - logins.bodies(before)
    removed = logins.bodies(before) - logins.bodies(now)
    if not (added - own or removed):
        return None
    remedy = f"{_AT_CREATION[keys.SSH_KEYS]} A new container from an archive gets {keys.SSH_KEYS}."
    return Reach(TakesEffect.NO_EFFECT, "A container has no cloud-init.", remedy)


def overridden(key: str) -> Reach:
    """Return how a guest gets an inherited value for which its service has another one."""
    remedy = "Remove the key from the service, or change it there too."
    if key == keys.SSH_KEYS:
        remedy = _AT_CREATION[key]
    elif key == VM_SSH_KEYS:
        remedy = (
            f"Add the new SSH keys to {key} of the service. Or use one list for all: move the SSH"
            f" keys of the service to the inherited list, and delete its own {key}."
        )
    reason = "The inherited value has changed, but the service has its own."
    return Reach(TakesEffect.NO_EFFECT, reason, remedy)


def _in_container(want: DesiredGuest, have: GuestConfig | None, field: str, value: str) -> Reach:
    if field in _AT_CREATION:
        reason = "PVE writes this value only when it creates a container."
        return Reach(TakesEffect.NEW_GUEST_ONLY, reason, _AT_CREATION[field])
    if field == "timezone" and not value:
        reason = "Without a time zone, PVE leaves the present one in the container."
        return Reach(TakesEffect.NEW_GUEST_ONLY, reason, "Write the time zone that you want.")
    if field == "hostname":
        return _at_boot(want, "PVE sets the host name only when the container starts.")
    is_dynamic = field.endswith((".ip", ".ip6")) and value == "dhcp"
    if is_dynamic and (have is None or fields.key_of(field) in have.nics):
        return _at_boot(want, "The container asks a DHCP server only when it starts.")
    if field in _SET_UP_BY_PVE and want.power is Power.STOPPED:
        return _at_boot(want, "PVE writes this value into the container only when it starts.")
    return ARRIVES


def _at_boot(want: DesiredGuest, reason: str) -> Reach:
    remedy = _RESTART_VM if want.kind is GuestKind.VM else _RESTART
    if want.power is Power.STOPPED:
        remedy = "To start the guest, write power: running."
    return Reach(TakesEffect.WAITS_FOR_BOOT, reason, remedy)


def _present_keys(have: GuestConfig) -> set[str]:
    return logins.bodies(fields.text_of(have.options.get("sshkeys", "")))


def _has_cloudbase(want: DesiredGuest, have: GuestConfig | None) -> bool:
    return has_cloudbase(_option(want, have, "ostype"), _option(want, have, "citype"))


def _option(want: DesiredGuest, have: GuestConfig | None, option: str) -> str:
    present = have.options.get(option, "") if have is not None else ""
    return fields.text_of(want.options.get(option, present))


def _snippet(want: DesiredGuest, have: GuestConfig | None, part: str) -> str:
    present = fields.properties_of(have, "cicustom") if have is not None else {}
    declared = want.options.get("cicustom")
    if isinstance(declared, str):
        return ""
    return {**present, **(declared or {})}.get(part, "")


def note(want: DesiredGuest, have: GuestConfig) -> str:
    """Return a note about the keys of a guest that nothing reads."""
    if want.kind is not GuestKind.VM or has_drive(want, have):
        declared = (name for name in (*_DNS, "timezone") if want.options.get(name))
        unused = {
            keys.key_of(want, name): _NOTES[found.reason]
            for name in declared
            if (found := never(want, have, name)) and found.reason in _NOTES
        }
        return f"{min(unused.values())}: {', '.join(sorted(unused))}" if unused else ""
    options = [name for name, value in want.options.items() if value and is_of_cloud_init(name)]
    if not options:
        return ""
    names = sorted(keys.key_of(want, name) for name in options)
    return f"no effect, because the VM has no cloud-init drive: {', '.join(names)}"
