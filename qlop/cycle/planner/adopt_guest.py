"""Adopt an existing guest, if a person ordered it and its manifest would change nothing.

A guest is adopted by writing the owner mark into its notes. Before that, the guest is planned
as if it had the mark already. If this plan has any action, the guest is held and the
differences are shown. ``release`` is the opposite.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace

from qlop.cycle.planner import adoption_obstacles, existing_guest
from qlop.model.action.action import BackUpGuest, ConfigureGuest
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import DesiredGuest, ExistingSource
from qlop.model.guest.guest import OptionValue
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OWN_TAG, OwnerMark, parse_mark, signed_description
from qlop.model.ids import ClusterName, GuestName, VmId
from qlop.model.messages.text import after_colon, sentence
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.orders.orders import Adopt
from qlop.model.plan import change_text
from qlop.model.plan.plan import Change, PlanInput, PlannedAction, ProposedAction
from qlop.model.plan.preview import AdoptionPreview
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold, held_in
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
    inputs: PlanInput, only: VmId | None = None
) -> Mapping[GuestName, AdoptionPreview]:
    """Return the effects of adopting each unmanaged guest whose VMID is in a manifest.

    No order is necessary for this.
    """
    builder = PlanBuilder(inputs)
    previews = {}
    for name, want in sorted(inputs.desired.guests.items()):
        if want.replica in builder.ownership.owned:
            continue
        if only is not None and want.vmid != only:
            continue
        if preview := preview_adoption(builder, want):
            previews[name] = preview
    return previews


def preview_adoption(builder: PlanBuilder, want: DesiredGuest) -> AdoptionPreview | None:
    """Return the effects of adopting the guest with the VMID of ``want``, None without a guest.

    ``builder`` must not be used for anything else.
    """
    guest = _existing(builder, want)
    if guest is None:
        return None
    preview, _ = _preview(builder, want, guest)
    held = preview.held
    if held is not None and (held.has_task or held.reason is Hold.TASK_RUNNING):
        # A guest that is refused gets no order, so nothing continues by itself.
        remedy = f"When the task has finished, run `qlop adopt {want.name}`."
        return replace(preview, held=replace(held, remedy=remedy))
    return preview


def plan_guests(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> list[DesiredGuest]:
    """Plan the adoption of guests; return the guests that are not to be adopted.

    A guest is to be adopted if somebody ordered it, or if its manifest has ``source.existing``.
    """
    wants = list(missing)
    if all(want.vmid is None for want in wants):
        return wants

    # A preview plans the guest as if it were managed. None of that may enter the real plan.
    scratch = PlanBuilder(builder.inputs)
    others = []
    for want in wants:
        with builder.planning(want.name):
            if not _plan_guest(builder, scratch, want):
                others.append(want)
    # If a preview depends on free memory or space, the real plan does so too.
    if scratch.capacity.was_used:
        builder.capacity.was_used = True
    return others


def _plan_guest(builder: PlanBuilder, scratch: PlanBuilder, want: DesiredGuest) -> bool:
    """Plan the adoption of a guest; return False if it is not to be adopted.

    ``scratch`` is a second builder for previews, whose decisions are thrown away.
    """
    if want.replica in builder.ownership.generations:
        return False  # Its guest in use is missing. `qlop claim` continues its line.
    guest = _existing(builder, want)
    must_exist = isinstance(want.source, ExistingSource)
    if guest is None:
        if not must_exist:
            return False
        held = missing_guest.why_not_recreated(builder, want)
        if held is None:
            held = not_possible(
                f"Guest {want.vmid} does not exist. Its manifest says source.existing, so"
                " qlop does not create it.",
                f"Restore it with VMID {want.vmid}, or give the manifest another source.",
            )
        _hold_missing(builder, want, held)
        return True
    if must_exist:
        if held := _shared_vmid_hold(builder, want, guest):
            _hold_missing(builder, want, held)
            return True
    return _plan_candidate(builder, scratch, want, guest)


def _plan_candidate(
    builder: PlanBuilder, scratch: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> bool:
    """Adopt or hold the guest that has the VMID of a manifest. Return False to leave it to other rules."""
    is_unread = unreadable_guest.of_replica(builder, want.replica) is not None
    if is_unread or want.replica in builder.ownership.duplicates:
        return False  # The guest was adopted before.

    order = _open_order(builder, want, guest)
    if order is None:
        if _hold_if_lost(builder, want, guest):
            return True
        if not isinstance(want.source, ExistingSource):
            return False  # Neither a person nor the manifest asks for an adoption.

    # `step` writes the owner mark. It is None if the guest can't be adopted as it is.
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


def _open_order(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Adopt | None:
    """Return the order to adopt this guest for this manifest, unless it was carried out already."""
    order = builder.orders.adoptions.get(guest.vmid)
    if order is None or order.replica != want.replica:
        return None
    if is_used(order, builder.inputs.history):
        return None
    return order


def _hold_if_lost(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Hold a replica whose guest has lost its owner mark, or whose VMID another guest has taken.

    Return whether the replica was held.
    """
    held = lost_mark.hold(builder, want) or missing_guest.reused_vmid_hold(builder, want, guest)
    if held is None:
        return False
    builder.reread.add(guest.vmid)
    if held.reason is Hold.MISSING:
        _hold_missing(builder, want, held)
    else:
        builder.set_verdict(want.name, guest.vmid, held)
    return True


def _hold_missing(builder: PlanBuilder, want: DesiredGuest, held: Held) -> None:
    """Hold a missing guest, and name the guests under other VMIDs that may be the same one."""
    builder.set_verdict(want.name, None, possible_duplicate.with_lookalikes(builder, want, held))


def prepare_claims(builder: PlanBuilder) -> None:
    """Let the observer read what refers to the old VMID of a guest that may be back under a new one.

    A person must see these references before the claim.
    """
    for replica, gone in last_seen.vanished(builder).items():
        want = builder.wanted.get(replica)
        if want is None or want.name not in builder.verdicts:
            continue
        held = held_in(builder.verdicts[want.name].verdict)
        if held is None:
            continue
        if any(vmid != gone.guest.vmid for vmid in held.to_claim):
            builder.ask(references.QUESTIONS)


def _shared_vmid_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return a hold if two manifests name the same VMID, and ``guest`` belongs to the other one."""
    replica = builder.replicas.get(guest.vmid)
    if replica is None or replica == want.replica:
        return None
    other = builder.wanted.get(replica)
    if other is None or other.vmid != want.vmid:
        return None
    # If `want` once had a guest of its own, report that this guest is missing. Without the
    # journal, its backups still show that.
    if held := missing_guest.why_not_recreated(builder, want):
        return held
    return not_possible(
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
    # After a restore under a new VMID, the one in the manifest may belong to any other guest.
    if want.vmid is None or left_vmid.has_left(builder.ownership, builder.inputs.history, want):
        return None
    return builder.inputs.observed.guests.get(want.vmid)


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
    if obstacle := adoption_obstacles.hold(builder, want, guest):
        return replace(preview, held=obstacle), None

    have = config_of(guest)
    marked = _with_mark(builder.inputs.desired.cluster.name, want, guest, have)
    as_if_adopted = replace(guest, config=Known(marked))
    needed = existing_guest.needs(builder, _without_waits(want), as_if_adopted)
    # A backup that is due is no difference between the guest and its manifest.
    if needed.held is None and all(_is_live_backup(step) for step in needed.steps):
        marking = _marking(want, guest, have, marked)
        return replace(preview, writes=marking.changes), marking
    return _with_differences(builder, want, guest, preview, needed), None


def _with_differences(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    preview: AdoptionPreview,
    needed: Proposal,
) -> AdoptionPreview:
    """Return the preview of a refused adoption. ``needed`` is what qlop would do to the guest."""
    changes: list[Change] = []
    reasons = []
    for step in needed.steps:
        if step.changes:
            changes += step.changes
        else:
            reasons.append(step.reason)
    if needed.held is not None:
        reasons.append(needed.held.message)

    if needed.held is not None and needed.held.reason in _TEMPORARY and not needed.steps:
        held = needed.held  # A lock or an offline node is no difference from the manifest.
    elif mark_hold := lost_mark.hold(builder, want):
        held = mark_hold
        reasons.append(mark_hold.message)
    else:
        texts = change_text.mismatches(want.kind, changes)
        held = _differs(want, guest, [*texts, *reasons])
    return replace(preview, held=held, changes=tuple(changes), reasons=tuple(reasons))


def _is_live_backup(step: ProposedAction) -> bool:
    """Return whether a step is a backup that does not stop the guest."""
    return isinstance(step.action, BackUpGuest) and step.impact < Impact.DOWNTIME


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
        options["tags"] = _with_own_tag(option_text(have, "tags"))
    return replace(have, options=options, mark=mark)


def _with_own_tag(text: str) -> str:
    """Return PVE's list of tags with qlop's tag, each tag once. A sorted list stays sorted."""
    old_tags = [tag for tag in text.split(";") if tag]
    new_tags = list(dict.fromkeys([*old_tags, OWN_TAG]))
    if old_tags == sorted(old_tags):
        new_tags.sort()
    return ";".join(new_tags)


def _marking(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig, marked: GuestConfig
) -> ProposedAction:
    """Return the action that adopts a guest: it writes the owner mark, and the tag if needed."""
    old_tags = option_text(have, "tags")
    tags = option_text(marked, "tags")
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
    # The same write begins the record of the values that return when a key leaves the manifest.
    return recording.with_first_record(want, step)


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


def suggest_adoption(builder: PlanBuilder, missing: Iterable[DesiredGuest]) -> None:
    """Add the command for an adoption to the holds of guests whose VMID is in use.

    If the existing guest differs from the manifest, the command shows the differences. There
    is no suggestion for a guest that can't be adopted.
    """
    scratch: PlanBuilder | None = None
    for want in missing:
        with builder.planning(want.name):
            held = builder.verdicts[want.name].verdict
            if not isinstance(held, Held) or held.reason is not Hold.NOT_OURS:
                continue
            if want.vmid is None:
                continue
            if scratch is None:  # A builder is costly, and most plans need no second one.
                scratch = PlanBuilder(builder.inputs)
            preview = preview_adoption(scratch, want)
            if preview is None or preview.kind is not want.kind:
                continue
            if builder.inputs.observed.guests[preview.vmid].template:
                continue

            if preview.fits:
                command = f"qlop adopt {want.name}"
            elif preview.changes or preview.reasons:
                command = f"qlop adopt {want.name} --dry-run"
            else:
                continue  # Something else than a difference prevents the adoption.
            remedy = f"If that is this guest: `{command}`. If not: {after_colon(held.remedy)}"
            builder.reword_hold(want.name, replace(held, remedy=remedy))
