"""Decide when a container gets its variables and its entry point.

At a creation, PVE replaces both with those of the OCI image (``restore_oci_archive``,
PVE/LXC/Create.pm). So qlop writes them afterwards, before the first start.
"""

from collections.abc import Iterable
from dataclasses import replace

from qlop.model.action.action import ConfigureGuest
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import is_met
from qlop.model.guest.variables import OPTION, entries_of
from qlop.model.guest.wording import DIFFERS
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.secrets.secret import in_option
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_vmid
from qlop.rules.config import config_diff

OPTIONS = ("entrypoint", OPTION)

_HIDDEN = Held(
    reason=Hold.CONFIG_UNREAD,
    message="container.env is not compared, because the API token can't read variables.",
    remedy="Use a token with VM.Config.Options.",
)


def after_creation(want: DesiredGuest) -> tuple[str, ...]:
    """Return the options that a new container gets later. Its node must not start it before."""
    return (*OPTIONS, "onboot") if want.options.keys() & OPTIONS else ()


def left_out(want: DesiredGuest) -> DesiredGuest:
    """Return a guest without its variables and entry point, which may not fit another image."""
    return replace(
        want, options={key: one for key, one in want.options.items() if key not in OPTIONS}
    )


def projected_after_create(
    want: DesiredGuest, vmid: VmId, node: NodeName
) -> tuple[ProposedAction, ...]:
    """Return the write after the creation of a container. It is only shown."""
    written = {key: str(want.options[key]) for key in _unmet(want, None, after_creation(want))}
    if not written:
        return ()
    action = ConfigureGuest(**on_vmid(want, vmid, node), digest="", set=written)
    changes = tuple(config_diff.change_of(key, "", written[key], Impact.NONE) for key in written)
    reason = DIFFERS
    return (ProposedAction(action=action, reason=reason, impact=Impact.NONE, changes=changes),)


def creation_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return why a new container could not get its variables. A backup contains them."""
    return None if isinstance(want.source, BackupSource) else _hold(builder, want, None)


def writable(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> tuple[DesiredGuest, list[Held]]:
    """Return the guest without what can't be written, and the hold for it."""
    if OPTION in want.options and builder.inputs.observed.hides_variables(guest):
        options = {key: value for key, value in want.options.items() if key != OPTION}
        return replace(want, options=options), [_HIDDEN]
    held = _hold(builder, want, have)
    if held is None:
        return want, []
    is_early = guest.power is Power.STOPPED and want.options.get("onboot") == "1"
    later = after_creation(want) if is_early else OPTIONS
    options = {key: one for key, one in want.options.items() if key not in later}
    return replace(want, options=options), [held]


def start_hold(
    want: DesiredGuest, have: GuestConfig, steps: Iterable[ProposedAction]
) -> Held | None:
    """Return the hold of a first start without a variable, which ``steps`` do not write."""
    lacking = entries_of(want.options.get(OPTION)).keys() - entries_of(have.options.get(OPTION))
    writes = (step.action.set for step in steps if isinstance(step.action, ConfigureGuest))
    if not lacking or want.power is not Power.RUNNING or any(OPTION in one for one in writes):
        return None
    message = f"The container is not started without {', '.join(sorted(lacking))}."
    return Held(reason=Hold.DENIED, message=message, remedy="")


def _hold(builder: PlanBuilder, want: DesiredGuest, have: GuestConfig | None) -> Held | None:
    unmet = _unmet(want, have, OPTIONS)
    if not unmet:
        return None
    present = have.options.get(OPTION) if have is not None else None
    new = entries_of(want.options.get(OPTION)).items() - entries_of(present).items()
    for name, entry in sorted(new):
        secret = in_option(entry)
        if secret is not None and (reason := builder.inputs.unusable_secrets.get(secret)):
            return Held(
                reason=Hold.SECRET_UNUSABLE,
                message=f"Variable {name} can't be set. {reason}",
                remedy="`qlop doctor` checks all secrets.",
            )
    rights = builder.capacity.token_rights() if present is None else None
    if rights is None or rights.version >= (9, 1):
        return None
    keys = " and ".join(f"container.{key}" for key in unmet)
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"PVE 9.1 or newer is required for {keys}.",
        remedy=f"Upgrade PVE, or remove {keys} from the manifest.",
    )


def _unmet(want: DesiredGuest, have: GuestConfig | None, keys: Iterable[str]) -> list[str]:
    present = have.options if have is not None else {}
    declared = (key for key in keys if key in want.options)
    return [
        one for one in declared if not is_met(want.kind, one, want.options[one], present.get(one))
    ]
