"""Decide whether a missing guest may be created, and with which VMID."""

from dataclasses import replace

from qlop.model.action.action import CloneGuest, CreateGuest
from qlop.model.action.traits import destination
from qlop.model.desired.state import BackupSource, CloneSource, DesiredGuest, FileSource
from qlop.model.guest.lineage import Lineage, extended
from qlop.model.ids import NodeName, VmId
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.config import (
    allowed_changes,
    clone_check,
    environment,
    existing_volumes,
    linux_only,
    node_check,
    oversized_disks,
    password,
    slot_check,
)
from qlop.rules.creation import (
    choose_vmid,
    creation_actions,
    first_boot,
    source_images,
    swapped_guest,
)
from qlop.rules.existence import (
    interrupted_creation,
    missing_guest,
    offline_guests,
    possible_duplicate,
    unreadable_guest,
    unrecorded_creation,
)
from qlop.rules.ownership import left_vmid, ownership
from qlop.rules.placement import choose_node, find_template
from qlop.rules.preconditions import suspend
from qlop.rules.reverts import proofs
from qlop.rules.rollback import bad_revision


def plan_guest(builder: PlanBuilder, want: DesiredGuest) -> None:
    """Plan the creation of a missing guest, or hold it with the reason."""
    first_boot.ask_for_cds(builder, want)
    unreadable = unreadable_guest.of_replica(builder, want.replica)
    if unreadable is not None:
        builder.set_verdict(want.name, unreadable[0].vmid, unreadable[1])
        return
    found = builder.ownership.generations.get(want.replica)
    if found is not None and any(old.vmid == want.vmid for old in found.predecessors):
        want = replace(want, vmid=None)
    is_taken = want.vmid in builder.inputs.observed.guests
    if is_taken and left_vmid.has_left(builder.ownership, builder.inputs.history, want):
        want = replace(want, vmid=None)
    proposal = creation(builder, want, generation=found.next_generation if found else 0)
    builder.add_actions(
        want.name, None, want.replica, _with_approved_sizes(builder, want, proposal)
    )


def _with_approved_sizes(builder: PlanBuilder, want: DesiredGuest, proposal: Proposal) -> Proposal:
    """Return the creation, or its request if a disk is larger than its whole storage."""
    action = proposal.steps[0].action if proposal.steps else None
    if not isinstance(action, CloneGuest | CreateGuest):
        return proposal
    observed, cloned = builder.inputs.observed, None
    if isinstance(action, CloneGuest) and isinstance(want.source, CloneSource):
        template = observed.guests[action.source].config
        if isinstance(template, Known):
            cloned = clone_check.cloned(template.value, want.source)
    node = destination(proposal.steps[-1].action)
    texts = oversized_disks.of_new_guest(observed, want, node, cloned)
    if not texts:
        return proposal
    step = oversized_disks.announced(proposal.steps[0], texts)
    asked = allowed_changes.require_approval(builder, want, step)
    return proposal if asked.steps else asked


def creation(
    builder: PlanBuilder,
    want: DesiredGuest,
    *,
    generation: int = 0,
    reason: str = "",
    only_on: NodeName | None = None,
) -> Proposal:
    """Return the actions that create a guest, or why it may not be created.

    ``generation``, ``reason`` and ``only_on`` are for a guest that replaces another one.
    ``only_on`` is the only node that has the persistent disks.
    """
    held, remains = existence_hold(builder, want, generation), swapped_guest.remains(builder, want)
    if held is not None:
        is_short = held.reason is Hold.CONFIG_UNREAD  # Each clone of a build causes this briefly.
        return Proposal(held=(_template_hold(builder, want) if is_short else None) or held)
    builder.ask(Questions(configurations=frozenset(builder.lookalikes.maybe_edited(want))))
    held = suspend.left_missing(builder.orders, want)  # No file is fetched for it.
    held = held or _backup_hold(builder, want) or _template_hold(builder, want)
    if held is not None:
        return Proposal(held=held)
    vmid = choose_vmid.choose(builder, want) if remains is None else remains.vmid
    if isinstance(vmid, Held):
        return Proposal(held=vmid)
    held = None if swapped_guest.is_ordered(want) else bad_revision.creation_hold(builder, want)
    held = held or node_check.pool_hold(want, builder.capacity)
    held = held or existing_volumes.creation_hold(builder, want, vmid)
    held = held or slot_check.creation_hold(builder, want)
    held = held or password.creation_hold(builder.inputs, want)
    held = held or environment.creation_hold(builder, want)
    if held is not None:
        return Proposal(held=held)
    replaced = builder.ownership.owned.get(want.replica)
    request = creation_actions.CreationRequest(
        cluster=builder.inputs.desired.cluster.name,
        guest=want,
        vmid=vmid,
        observed=builder.inputs.observed,
        templates=builder.templates,
        capacity=builder.capacity,
        generation=generation,
        line=_line(builder, want, generation, vmid),
        reason=reason,
        over_remains=remains is not None,
        home=replaced.node if replaced is not None else None,
    )

    agreed = builder.inputs.placements.get(want.name)

    def refuses(node: NodeName) -> choose_node.Refusal:
        if agreed is not None and node != agreed:
            return Hold.NO_NODE, f"is not the agreed node ({agreed})"
        if remains is not None and node != remains.node:
            return Hold.NO_NODE, f"is not {remains.node}, which has the incomplete guest"
        if only_on is not None and node != only_on:
            return Hold.NO_NODE, f"does not have the persistent disks, which are on {only_on}"
        return None

    node = creation_actions.place(request, builder.inputs.desired.cluster, refuses)
    builder.vmids.add(vmid)
    if isinstance(node, Held):
        return Proposal(held=node)
    proposal = proofs.inherited(builder, creation_actions.propose_creation(request, node))
    image = want.source.image if isinstance(want.source, FileSource) else None
    held = source_images.wait(builder, image, node) if image is not None else None
    held = held or _tie_hold(builder, want, node) or _windows_hold(builder, want, node)
    return proposal if held is None else Proposal(held=held)


def _tie_hold(builder: PlanBuilder, want: DesiredGuest, node: NodeName) -> Held | None:
    """Return the hold of a clone that could be made from several templates, else None."""
    source = want.source
    if not isinstance(source, CloneSource):
        return None
    observed = builder.inputs.observed
    *others, last = find_template.equal_fits(want, source, node, observed, builder.templates)
    if not others:
        return None
    return Held(
        reason=Hold.NO_TEMPLATE,
        message=f"Not created: templates {', '.join(map(str, others))} and {last} have the name"
        f" {source.template}, and fit equally well on {node}.",
        remedy="Give all but one of them another name in PVE, or write the VMID of the right one"
        " in source.clone.template.",
    )


def _windows_hold(builder: PlanBuilder, want: DesiredGuest, node: NodeName) -> Held | None:
    if not isinstance(want.source, CloneSource):
        return None
    inputs = builder.inputs
    template = find_template.find(want, want.source, node, inputs.observed, builder.templates)
    assert not isinstance(template, str), "the node was chosen because it has a template"
    return linux_only.clone_hold(want, inputs.desired.services[want.service], template)


def _template_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    source = want.source
    if isinstance(source, CloneSource) and source.is_built:
        return builder.awaited_sources.get(str(source.template))
    return None


def _backup_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return why a guest can't be created from a backup, None if it can, or has another source."""
    if not isinstance(want.source, BackupSource):
        return None
    content = content_of(builder, want.source.volume)
    if want.source.volume not in builder.inputs.observed.backup_contents:
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"The backup {want.source.volume} has not been read yet.",
            remedy="No action needed: qlop reads it in the next cycles.",
        )
    if isinstance(content, Held) or content.kind is want.kind:
        return content if isinstance(content, Held) else None
    return Held(
        reason=Hold.NO_TEMPLATE,
        message=f"The backup {want.source.volume} contains a {content.kind.name.lower()}, and the"
        f" manifest has type: {want.kind.name.lower()}.",
        remedy="Choose another backup, or correct the type.",
    )


def _line(builder: PlanBuilder, want: DesiredGuest, generation: int, vmid: VmId) -> Lineage:
    """Return the line for the mark of a new guest. A successor is not in it before its turn."""
    owners, replica = builder.ownership, want.replica
    if replica in owners.owned:
        return ownership.generations(owners, replica, owners.owned[replica]).lineage
    found = owners.generations.get(replica)
    return extended(found.lineage, generation, vmid, builder.inputs.cluster_now) if found else ()


def existence_hold(builder: PlanBuilder, want: DesiredGuest, generation: int) -> Held | None:
    """Return why the guest may exist already, None if it certainly does not."""
    duplicates = builder.ownership.duplicates.get(want.replica)
    if duplicates is not None:
        return Held(
            reason=Hold.DUPLICATE_MARK,
            message=f"Guests {', '.join(map(str, duplicates))} have the same identity, {want.name}.",
            remedy="Remove the owner mark (the line with qlop/v1) from the notes of all but one of them.",
        )
    unrecorded = unrecorded_creation.why_it_may_appear(builder, want)
    if unrecorded is not None:
        return unrecorded
    leftover = interrupted_creation.find(builder, want.replica)
    if leftover is not None and swapped_guest.remains(builder, want) is None:
        return interrupted_creation.why_not_created(leftover)
    return (
        builder.renamed.get(want.name)
        or possible_duplicate.why_it_may_exist(builder, want, generation=generation)
        or missing_guest.why_not_recreated(builder, want)
        or offline_guests.why_it_may_exist(builder, want)
    )
