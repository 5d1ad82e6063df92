"""Say whether a VM has had a set of cloud-init values before, and what a new set must not do.

PVE's instance id is a digest of the user data and the network data (``generate_nocloud`` and
``generate_configdrive2``, PVE/QemuServer/Cloudinit.pm). So a revert brings an earlier id back.
qlop makes its own digest of the same options. It contains the name of a secret, never its value.

A write that makes a new instance also sends ``ciupgrade=0``, so that it upgrades no packages. That
is outside the id of the action, so stored approvals stay valid. As a default in manifests, the
option would make a new instance of every VM.
"""

from dataclasses import replace
from enum import Enum, auto
from hashlib import sha256

from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.device import UPGRADE_OPTION
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.option import is_windows
from qlop.model.history.instances import INSTANCES, Instances
from qlop.model.observed.config_versions import as_written
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import PlanInput, ProposedAction
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.status import seen_boots
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import config_diff, drives
from qlop.rules.ownership.marks import config_of, is_pending
from qlop.rules.reverts import fields, removed_keys

_IN_USER_DATA = ("name", "searchdomain", "ciuser", PASSWORD_OPTION, "sshkeys")
_SALTED = "s"
"""The start of a digest with a password that PVE hashes, with a new salt at each write."""
_NO_UPGRADE = (
    "qlop also sets ciupgrade=0, so that cloud-init upgrades no packages at the next boot."
)


class Standing(Enum):
    """What the values of a manifest are for the cloud-init of a VM."""

    NEW = auto()
    UNSURE = auto()
    """The VM may have booted with them."""
    KNOWN = auto()
    """The VM has booted with them."""
    UNCHANGED = auto()
    """The VM has them from its last boot, and has not read the values that came in between."""
    SAME_ID = auto()
    """They give the id that the VM has now."""


def standing(inputs: PlanInput, want: DesiredGuest, guest: ObservedGuest) -> Standing:
    """Return what the values of a manifest are for a VM whose configuration is known."""
    have = config_of(guest)
    diff = config_diff.config_diff(
        removed_keys.with_earlier(want, guest, have, inputs.history), guest, have
    )
    after = as_written(want.kind, have, diff.set, diff.delete)
    writes_password = PASSWORD_OPTION in diff.set
    past = _past(inputs, guest, writes_password=writes_password)
    upgrade = _upgrade(inputs, want, guest, after, past, writes_password=writes_password)
    wanted = _digest(after if upgrade is None else _with_upgrade(after, upgrade))
    present = _digest(have)
    is_unread = present == past.written and present not in past.served
    if wanted == present and not is_unread:
        return Standing.SAME_ID
    if is_unread and past.served[-1:] == (wanted,):
        return Standing.UNCHANGED
    if wanted in past.served:
        return Standing.KNOWN
    return Standing.NEW if past.is_whole and wanted not in past.doubtful else Standing.UNSURE


def added_to(builder: PlanBuilder, guest: ObservedGuest, step: ProposedAction) -> ProposedAction:
    """Return a write to the cloud-init values of a VM with its ``upgrade`` and the VM's instances."""
    inputs = builder.inputs
    write = step.action
    if not isinstance(write, ConfigureGuest) or write.kind is not GuestKind.VM:
        return step
    after = as_written(GuestKind.VM, config_of(guest), write.set, write.delete)
    if not drives.cloud_init_slot(after):
        return step
    writes_password = PASSWORD_OPTION in write.set
    want = inputs.desired.guests.get(write.subject)
    unedited = _unedited(builder, guest, write, after)
    past = _past(inputs, guest, writes_password=writes_password, unedited=unedited)
    upgrade = None
    if want is not None:
        upgrade = _upgrade(inputs, want, guest, after, past, writes_password=writes_password)
    if upgrade is not None:
        after = _with_upgrade(after, upgrade)
        step = replace(step, upgrade=upgrade)
    elif not expect.CLOUD_INIT.is_in(step) and "ostype" not in write.set:
        return step
    if upgrade:
        step = replace(step, hints=(*step.hints, _NO_UPGRADE))
    has_macs = all(nic.mac for nic in after.nics.values())  # PVE chooses that of a new card.
    past = replace(past, written=_digest(after) if has_macs else "")
    return replace(step, expects={**step.expects, **INSTANCES.of(past)})


def has_cloudbase(ostype: str, citype: str) -> bool:
    """Return whether PVE writes the drive for cloudbase-init, the cloud-init of Windows."""
    return is_windows(ostype) and citype in {"", "configdrive2"}


def _upgrade(
    inputs: PlanInput,
    want: DesiredGuest,
    guest: ObservedGuest,
    after: GuestConfig,
    past: Instances,
    *,
    writes_password: bool,
) -> str | None:
    """Return the ``ciupgrade`` that goes with the values ``after``, None if it stays as it is.

    The option is part of the user data. Written alone, it would make a new instance too.
    """
    have = config_of(guest)
    wanted = _digest(after)
    is_salted = writes_password and wanted.startswith(_SALTED)
    is_same = wanted == _digest(have) and drives.cloud_init_slot(have) and not is_salted
    is_of_last_boot = past.served[-1:] == (wanted,)
    if is_same or is_of_last_boot or not _decides_upgrade(inputs, want, guest, after):
        return None
    if after.options.get(UPGRADE_OPTION) != "0":
        return "0"
    # A revert before the next boot gives the VM its own instance again, which keeps its host keys.
    is_reverted = past.served[-1:] == (_digest(_with_upgrade(after, "")),)
    is_from_person = wanted in past.doubtful
    return "" if is_reverted and not is_from_person else None


def _decides_upgrade(
    inputs: PlanInput, want: DesiredGuest, guest: ObservedGuest, after: GuestConfig
) -> bool:
    """Return whether PVE's default would upgrade a system that has booted, against no manifest."""
    is_left_alone = want.change_policy.of_field(UPGRADE_OPTION) is ChangeMode.IGNORE
    if UPGRADE_OPTION in want.options or is_left_alone or not drives.cloud_init_slot(after):
        return False
    ostype, citype = (fields.text_of(after.options.get(key, "")) for key in ("ostype", "citype"))
    if has_cloudbase(ostype, citype) or fields.properties_of(after, "cicustom").get("user"):
        return False  # PVE's own user data is not used.
    known = inputs.history.last_known.get(guest.vmid)
    if isinstance(want.source, BackupSource) or (known is not None and known.unstarted_backup):
        return True
    has_booted = guest.power is not Power.STOPPED or not inputs.history.never_ran(guest.vmid)
    return has_booted and not is_pending(after)


def _with_upgrade(config: GuestConfig, value: str) -> GuestConfig:
    return replace(config, options={**config.options, UPGRADE_OPTION: value})


def _unedited(
    builder: PlanBuilder, guest: ObservedGuest, write: ConfigureGuest, after: GuestConfig
) -> str:
    """Return the instance after a write that only undoes edits in PVE, else empty text."""
    watched = builder.watched.get(guest.vmid)
    if watched is None:
        return ""
    have = config_of(guest)
    undone = {
        key
        for edit in watched.open
        if (key := fields.key_of(edit.field)) in {*write.set, *write.delete}
        and fields.has_value(guest, after, edit.field, edit.before)
    }
    others = {key: value for key, value in write.set.items() if key not in undone}
    rest = as_written(GuestKind.VM, have, others, {*write.delete} - undone)
    return _digest(after) if _digest(rest) == _digest(have) != _digest(after) else ""


def _past(
    inputs: PlanInput, guest: ObservedGuest, *, writes_password: bool, unedited: str = ""
) -> Instances:
    """Return the instances of a VM until now. ``unedited`` is the one before an edit in PVE."""
    have = config_of(guest)
    last = inputs.history.instances.get(guest.vmid)
    present = _digest(have)
    if last is None:  # The VM is older than the journal.
        past = Instances()
        has_booted = guest.power is Power.RUNNING
    else:
        past = last.instances
        has_booted = last.has_booted or seen_boots.has_vm_booted(inputs, guest, last.at, last.node)
    if unedited not in {"", past.written}:  # These values are not qlop's, and count as served.
        past = replace(past, written=unedited)
        has_booted = True

    if past.written not in {"", present}:  # Somebody else has changed a value.
        past = past.with_served(past.written) if has_booted else past.with_doubtful(past.written)
        past = replace(past.with_doubtful(present), is_whole=False)
    elif drives.cloud_init_slot(have):
        past = past.with_served(present) if has_booted else past.with_doubtful(present)
    if not writes_password:
        return past
    # Only a secret that is a hash already gives an earlier id again.
    salted = [digest for digest in past.served if digest.startswith(_SALTED)]
    served = tuple(digest for digest in past.served if digest not in salted)
    return replace(past.with_doubtful(*salted), served=served)


def _digest(config: GuestConfig) -> str:
    def text(option: str) -> str:
        return fields.text_of(config.options.get(option, ""))

    snippets = fields.properties_of(config, "cicustom")
    is_cloudbase = has_cloudbase(text("ostype"), text("citype"))
    citype = text("citype") or ("configdrive2" if is_cloudbase else "nocloud")
    cards = [
        f"{slot} {addresses} {nic.mac.upper() if citype == 'nocloud' else ''}"
        for slot, nic in sorted(config.nics.items())
        if (addresses := sorted(fields.properties_of(config, f"ipconfig{slot[3:]}").items()))
    ]
    user = " | ".join((*map(text, _IN_USER_DATA), text(UPGRADE_OPTION) or "1"))
    search = "" if is_cloudbase else text("searchdomain")
    network = " | ".join((citype, *cards, text("nameserver"), search))
    whole = snippets.get("meta") or "\n".join(
        (snippets.get("user") or user, snippets.get("network") or network)
    )
    is_salted = text(PASSWORD_OPTION) and not (
        is_windows(text("ostype")) or snippets.get("user") or snippets.get("meta")
    )
    return (_SALTED if is_salted else "") + sha256(whole.encode()).hexdigest()[:12]
