"""Adopt an existing guest, if a person ordered it and its manifest would change nothing.

A guest is adopted by writing the owner mark into its notes. Before that, the guest is planned
as if it had the mark already. If this plan has any action, the guest is held and the
differences are shown. ``release`` is the opposite.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from qlop.model.action.action import BackUpGuest, ConfigureGuest
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.guest.guest import OptionValue, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OWN_TAG, OwnerMark, parse_mark, signed_description
from qlop.model.ids import ClusterName, GuestName, VmId
from qlop.model.messages.text import after_colon, sentence
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan import change_text
from qlop.model.plan.plan import PlanInput, PlannedAction, ProposedAction
from qlop.model.plan.preview import AdoptionPreview
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold, held_in
from qlop.planner import existing_guest
from qlop.rules.adoption import lost_mark, mark_write
from qlop.rules.adoption.claim import is_used
from qlop.rules.adoption.mark_write import guest_text, not_possible, option_text
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.config.config_diff import change_of
from qlop.rules.existence import last_seen, missing_guest, possible_duplicate, unreadable_guest
from qlop.rules.new_vmid import references
from qlop.rules.ownership import left_vmid
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import recording

_TEMPORARY = frozenset(
    {Hold.IS_TEMPLATE, Hold.LOCKED, Hold.NODE_OFFLINE, Hold.POWER_UNKNOWN, Hold.TASK_RUNNING}
)
"""Holds that do not depend on the manifest. They are shown instead of the differences."""

_WAITING = Held(
    reason=Hold.ADOPTION,
    message="The guest matches its manifest, but qlop does not manage it yet.",
    remedy="Run `qlop adopt NAME`, or `qlop adopt --all`.",
)
"""The same text for all guests, so that the status after an import shows it once."""

CHANGES_SHOWN = 6
"""How many differences a message names. ``qlop adopt --dry-run`` shows all."""


def adoption_previews(
    source: PlanInput, only: VmId | None = None
) -> Mapping[GuestName, AdoptionPreview]:
    """Return the effects of adopting each unmanaged guest whose VMID is in a manifest.

    No order is necessary for this.
    """
    builder = PlanBuilder(source)
    return {
        name: preview
        for name, want in sorted(source.desired.guests.items())
        if want.replica not in builder.ownership.owned
        and only in {None, want.vmid}
        and (preview := preview_adoption(builder, want)) is not None
    }


def preview_adoption(builder: PlanBuilder, want: DesiredGuest) -> AdoptionPreview | None:
    """Return the effects of adopting the guest with the VMID of ``want``, None without a guest.

    ``builder`` must not be used for anything else.
    """
    guest = _existing(builder, want)
    return _preview(builder, want, guest)[0] if guest is not None else None


def plan_guests(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> list[DesiredGuest]:
    """Plan the adoption of guests; return the guests that are not to be adopted.

    A guest is to be adopted if somebody ordered it, or if its manifest has ``source.existing``.
    """
    wants = [*missing]
    if all(want.vmid is None for want in wants):
        return wants
    scratch = PlanBuilder(builder.source)
    others = [want for want in wants if not _plan_guest(builder, scratch, want)]
    builder.capacity.was_used |= scratch.capacity.was_used
    return others


def _plan_guest(builder: PlanBuilder, scratch: PlanBuilder, want: DesiredGuest) -> bool:
    """Plan the adoption of a guest; return False if it is not to be adopted."""
    if want.replica in builder.ownership.generations:
        return False  # Its guest in use is missing. `qlop claim` continues its line.
    guest = _existing(builder, want)
    is_existing = isinstance(want.source, ExistingSource)
    if guest is None:
        if is_existing:
            held = missing_guest.why_not_recreated(builder, want) or not_possible(
                f"Guest {want.vmid} does not exist. Its manifest says source.existing, so"
                " qlop does not create it.",
                f"Restore it with VMID {want.vmid}, or give the manifest another source.",
            )
            _hold_missing(builder, want, held)
        return is_existing
    if is_existing and (shared := _shared_vmid_hold(builder, want, guest)):
        _hold_missing(builder, want, shared)
        return True
    return _plan_candidate(builder, scratch, want, guest)


def _plan_candidate(
    builder: PlanBuilder, scratch: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> bool:
    """Plan the adoption of the guest with the VMID of a manifest; return False without one."""
    history = builder.source.history
    order = builder.orders.adoptions.get(guest.vmid)
    if order is not None and (order.replica != want.replica or is_used(order, history)):
        order = None
    is_unread = unreadable_guest.of_replica(builder, want.replica) is not None
    if is_unread or want.replica in builder.ownership.duplicates:
        return False  # The guest was adopted before.
    if order is None and (
        lost := lost_mark.hold(builder, want)
        or missing_guest.reused_vmid_hold(builder, want, guest)
    ):
        builder.reread.add(guest.vmid)
        if lost.reason is Hold.MISSING:
            _hold_missing(builder, want, lost)
        else:
            builder.set_verdict(want.name, guest.vmid, lost)
        return True
    if order is None and not isinstance(want.source, ExistingSource):
        return False
    preview, step = _preview(scratch, want, guest)
    if step is None:
        assert preview.held is not None, "a guest that is not adopted is held"
        builder.set_verdict(want.name, guest.vmid, preview.held)
    elif order is None:
        builder.set_verdict(want.name, guest.vmid, _WAITING)
    else:
        reason = f"{order.by} ordered it, and the guest matches its manifest"
        steps = Proposal(steps=(replace(step, reason=reason),))
        builder.add_actions(want.name, guest.vmid, want.replica, steps)
    return True


def _hold_missing(builder: PlanBuilder, want: DesiredGuest, held: Held) -> None:
    builder.set_verdict(want.name, None, possible_duplicate.with_lookalikes(builder, want, held))


def prepare_claims(builder: PlanBuilder) -> None:
    """Ask for what a person must see who claims a missing guest under another VMID."""
    for replica, gone in last_seen.vanished(builder).items():
        want = builder.wanted.get(replica)
        subject = builder.verdicts.get(want.name) if want else None
        held = held_in(subject.verdict) if subject else None
        if held is not None and {*held.to_claim} - {gone.guest.vmid}:
            builder.ask(references.QUESTIONS)


def _shared_vmid_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return the hold of a manifest whose VMID is in another one too, which has the guest."""
    replica = builder.replicas.get(guest.vmid)
    other = builder.wanted.get(replica) if replica is not None else None
    if other is None or other.replica == want.replica or other.vmid != want.vmid:
        return None
    # Without the journal, only the backups show that this manifest has had a guest.
    return missing_guest.why_not_recreated(builder, want) or not_possible(
        f"Guest {guest.vmid} is {other.name}, whose manifest has the same vmid.",
        f"Write the VMID of {want.name} in its manifest.",
    )


def changes_owner(planned: PlannedAction) -> bool:
    """Return whether an action adds, changes or removes an owner mark."""
    action = planned.action
    if not isinstance(action, ConfigureGuest) or planned.precondition is None:
        return False
    if "description" in action.delete:
        return planned.precondition.mark is not None
    written = action.set.get("description")
    return written is not None and parse_mark(written) != planned.precondition.mark


def _existing(builder: PlanBuilder, want: DesiredGuest) -> ObservedGuest | None:
    """Return the existing guest with the VMID in the manifest of ``want``."""
    if want.vmid is None or left_vmid.has_left(builder.ownership, builder.source.history, want):
        return None
    return builder.source.observed.guests.get(want.vmid)


def _preview(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> tuple[AdoptionPreview, ProposedAction | None]:
    """Return the effects of an adoption, and its action if it would change nothing else."""
    preview = AdoptionPreview(
        name=want.name,
        service=want.service,
        index=want.index,
        vmid=guest.vmid,
        kind=guest.kind,
        node=guest.node,
    )
    held = _identity_hold(builder, want, guest)
    if held is not None:
        return replace(preview, held=held), None
    have = config_of(guest)
    marked = _with_mark(builder.source.desired.cluster.name, want, guest, have)
    needed = existing_guest.needs(
        builder, _without_waits(want), replace(guest, config=Known(marked))
    )
    if needed.held is None and all(map(_is_live_backup, needed.steps)):
        step = _marking(want, guest, have, marked)
        return replace(preview, writes=step.changes), step
    changes = tuple(change for step in needed.steps for change in step.changes)
    reasons = tuple(step.reason for step in needed.steps if not step.changes)
    if needed.held is not None:
        reasons = (*reasons, needed.held.message)
    if needed.held is not None and needed.held.reason in _TEMPORARY and not needed.steps:
        held = needed.held
    elif lost := lost_mark.hold(builder, want):
        held, reasons = lost, (*reasons, lost.message)
    else:
        texts = change_text.mismatches(want.kind, changes)
        held = _differs(want, guest, [*texts, *reasons])
    return replace(preview, held=held, changes=changes, reasons=reasons), None


def _is_live_backup(step: ProposedAction) -> bool:
    """Return whether a step is a backup that does not stop the guest."""
    return isinstance(step.action, BackUpGuest) and step.impact <= Impact.HOT


def _with_mark(
    cluster: ClusterName, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> GuestConfig:
    """Return the configuration after the adoption.

    It has the owner mark. If the manifest has the tag of qlop, this tag is added too.
    """
    mark = OwnerMark(
        cluster=cluster,
        service=want.service,
        index=want.index,
        vmid=guest.vmid,
        hardware_id=have.hardware_id,
    )
    options: dict[str, OptionValue] = dict(have.options)
    options["description"] = signed_description(option_text(have, "description"), mark)
    tags = want.options.get("tags", "")
    if isinstance(tags, str) and OWN_TAG in tags.split(";"):
        old_tags = [*filter(None, option_text(have, "tags").split(";"))]
        new_tags = [*dict.fromkeys([*old_tags, OWN_TAG])]
        options["tags"] = ";".join(sorted(new_tags) if old_tags == sorted(old_tags) else new_tags)
    return replace(have, options=options, mark=mark)


def _marking(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, marked: GuestConfig
) -> ProposedAction:
    """Return the action that adopts a guest: it writes the owner mark, and the tag if needed."""
    old_tags, tags = option_text(have, "tags"), option_text(marked, "tags")
    written = {"description": option_text(marked, "description")}
    changes = [change_of("owner mark", "", have.hardware_id, Impact.NONE)]
    if tags != old_tags:
        written["tags"] = tags
        changes.append(change_of("tags", old_tags, tags, Impact.NONE))
    step = mark_write.owner_step(
        want.name,
        guest,
        have,
        written=written,
        changes=changes,
        reason="the guest matches its manifest",
    )
    return recording.with_first_record(want, step)


def _identity_hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest that can't be adopted at all, whatever its manifest says."""
    who = guest_text(guest)
    if not isinstance(guest.config, Known):
        return Held(
            reason=Hold.CONFIG_UNREAD,
            message=f"{who} can't be adopted: its configuration could not be read.",
            remedy="Bring the node back, or check that the API token has VM.Audit on this guest.",
        )
    have = guest.config.value
    if guest.power is Power.UNKNOWN:
        return Held(
            reason=Hold.POWER_UNKNOWN,
            message=f"{who} can't be adopted: node {guest.node} does not report"
            " whether it is running.",
            remedy="qlop continues when the node reports again. If this lasts, check the"
            " pvestatd service on the node.",
        )
    if guest.power is Power.SUSPENDED:
        return Held(
            reason=Hold.LOCKED,
            message=f"{who} can't be adopted: it is hibernated, and PVE refuses"
            " changes until it has been started.",
            remedy="Start it in PVE, then shut it down.",
            is_stuck=True,
        )
    in_flight = builder.source.history.inflight.values()
    if any(action.intended.vmid == guest.vmid for action in in_flight):
        return Held(
            reason=Hold.IN_FLIGHT, message=f"An action on guest {guest.vmid} is still running."
        )
    held = _owner_hold(builder, guest, have) or _missing_replica_hold(builder, want, guest)
    if held is not None:
        return held
    if not have.hardware_id:
        return not_possible(
            f"{who} can't be adopted: it has no SMBIOS UUID, so qlop could"
            " not distinguish it from a copy.",
            "Set a UUID in PVE (Options, SMBIOS settings) and restart the guest.",
        )
    if want.snapshots.keep or want.snapshots.prune:
        return not_possible(
            f"{who} can't be adopted: its manifest has snapshots, which"
            " the adoption would create or delete.",
            "Remove snapshots from the manifest until the guest is adopted.",
        )
    return mark_write.length_hold(want, guest, have)


def _owner_hold(builder: PlanBuilder, guest: ObservedGuest, have: GuestConfig) -> Held | None:
    """Return the hold of a guest that this or another qlop manages already."""
    mark = have.mark
    if mark is None or mark.vmid != guest.vmid or mark.hardware_id != have.hardware_id:
        return None  # The mark of a copy is that of the original guest.
    owner = f"{mark.service}, guest {mark.index}"
    if mark.cluster != builder.source.desired.cluster.name:
        return not_possible(
            f"{guest_text(guest)} is managed by the qlop of cluster {mark.cluster} ({owner}).",
            "Release it there, or remove the owner mark (the last line) from its notes.",
        )
    return not_possible(
        f"{guest_text(guest)} is already managed, as {owner}.",
        f"Run `qlop release {mark.service}` first, then adopt it again. Or put its manifest back.",
    )


def _missing_replica_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return the hold of a guest that is probably another missing one without its owner mark."""
    other, match = builder.lookalikes.of_missing.get(guest.vmid, (want, None))
    if match is None or not match.is_known or other.name == want.name:
        return None
    return not_possible(
        f"{guest_text(guest)} may be the missing guest {other.name} ({', '.join(match.reasons)}).",
        f"If it is: remove the manifest of {want.name}, then run `qlop claim"
        f" {other.name} {guest.vmid}`. If it is not: `qlop not-ours {guest.vmid}`.",
    )


def _without_waits(want: DesiredGuest) -> DesiredGuest:
    """Return the desired guest without windows and approvals, so that all changes are planned."""

    def immediate(mode: ChangeMode) -> ChangeMode:
        return ChangeMode.DO if mode in {ChangeMode.ASK, ChangeMode.WINDOW} else mode

    policy = want.change_policy
    change_policy = ChangePolicy(
        none=immediate(policy.none),
        hot=immediate(policy.hot),
        reboot=immediate(policy.reboot),
        disconnect=immediate(policy.disconnect),
        downtime=immediate(policy.downtime),
        data_loss=immediate(policy.data_loss),
        fields={name: immediate(mode) for name, mode in policy.fields.items()},
    )
    return replace(want, change_policy=change_policy)


def _differs(want: DesiredGuest, guest: ObservedGuest, differences: Sequence[str]) -> Held:
    more = len(differences) - CHANGES_SHOWN
    rest = f" and {more} more" if more > 0 else ""
    return not_possible(
        sentence(
            f"{guest_text(guest)} can't be adopted, because it differs from its manifest:"
            f" {'; '.join(differences[:CHANGES_SHOWN])}{rest}"
        ),
        f"Run `qlop adopt {want.name} --dry-run` to see the differences. Then"
        " change the manifest, or the guest in PVE.",
    )


# Suggest ``qlop adopt`` if the VMID in a manifest belongs to an unmanaged guest.


def suggest_adoption(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> None:
    """Add the command for an adoption to the holds of guests whose VMID is in use.

    If the existing guest differs from the manifest, the command shows the differences. There
    is no suggestion for a guest that can't be adopted.
    """
    scratch: PlanBuilder | None = None
    for want in missing:
        held = builder.verdicts[want.name].verdict
        if not isinstance(held, Held) or held.reason is not Hold.NOT_OURS or want.vmid is None:
            continue
        scratch = scratch or PlanBuilder(builder.source)
        preview = preview_adoption(scratch, want)
        if preview is None or preview.kind is not want.kind:
            continue
        is_template = builder.source.observed.guests[preview.vmid].template
        if is_template or not (preview.fits or preview.changes or preview.reasons):
            continue
        command = f"qlop adopt {want.name}" + ("" if preview.fits else " --dry-run")
        remedy = f"If that is this guest: `{command}`. If not: {after_colon(held.remedy)}"
        builder.reword_hold(want.name, replace(held, remedy=remedy))
