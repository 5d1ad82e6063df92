"""Remember how the things around a guest were when they matched its manifest.

These are its node, its snapshots, and its jobs and rules. With ``byHand: ask`` or ``keep``, a rule
that finds something else asks before it writes. The texts are among the values of ``Watched``, so
they are forgotten when qlop restores or rolls back the guest.
"""

from collections.abc import Mapping
from dataclasses import replace
from enum import Enum

from qlop.model.action.action_id import approval_key
from qlop.model.desired.own_branch import Kind
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import sentence
from qlop.model.orders.orders import approval_id
from qlop.model.plan.edit_around import EditAround, WayToKeep
from qlop.model.plan.plan import Planned
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder


class Part(Enum):
    """What is remembered. The values are names in the journal."""

    NODE = "@node"
    SNAPSHOTS = "@snapshots"
    BACKUP = "@backup"
    SURVIVE = "@survive"
    ACCESS = "@access"


def recall(builder: PlanBuilder, vmid: VmId, part: Part) -> str:
    """Return the text in the journal. It is empty if qlop may undo changes without a question."""
    record = builder.inputs.history.watched.get(vmid)
    want = builder.inputs.desired.guests.get(record.name) if record is not None else None
    if record is None or want is None or not want.change_policy.asks_by_hand:
        return ""
    return (record.values or {}).get(part.value, "")


def remember(builder: PlanBuilder, vmid: VmId, part: Part, text: str) -> None:
    """Note a text for the journal. Without a new one, the last one stays."""
    builder.surroundings[vmid, part.value] = text


def add_to_records(builder: PlanBuilder) -> None:
    """Add the texts to the values of each guest in use."""
    for vmid, record in builder.watched.items():
        want = builder.inputs.desired.guests[record.name]
        if record.values is None or not want.change_policy.asks_by_hand:
            continue
        with builder.planning(want.name):
            texts = {
                part.value: text
                for part, declared in _declared(builder, want).items()
                if declared
                if (
                    text := builder.surroundings.get(
                        (vmid, part.value), recall(builder, vmid, part)
                    )
                )
            }
            if texts:
                builder.watched[vmid] = replace(record, values={**record.values, **texts})


def _declared(builder: PlanBuilder, want: DesiredGuest) -> Mapping[Part, object]:
    service = builder.inputs.desired.services[want.service]
    return {
        Part.NODE: want.placement.allowed or want.placement.apart_from,
        Part.SNAPSHOTS: want.snapshots.keep,
        Part.BACKUP: service.backup,
        Part.SURVIVE: service.survive,
        Part.ACCESS: service.access,
    }


def question(
    builder: PlanBuilder, planned: Planned, vmid: VmId, what: str, way: WayToKeep
) -> Held | None:
    """Ask before an action undoes the change that ``what`` describes. None if it is approved."""
    edit = EditAround(guest=builder.inputs.history.watched[vmid].name, what=what, way=way)
    key = approval_id(approval_key(planned.action))
    # The id undoes only this edit. The name could also allow a reboot for another one.
    choice = Remedy("Undo it: ", command("qlop", "undo", key), ".")
    keep = f"qlop can't keep it. {way.obstacle}"
    if way.keys:
        keep = Remedy("Keep it: ", command("qlop", "keep", edit.guest), ".")
        effect = way.effect and f"If you keep it: {way.effect}"
        branch = builder.inputs.writing.branch_of(edit.guest, Kind.AROUND)
        merge = f"A kept edit waits: {branch.merge_text}." if branch else ""
        hints = (Remedy(keep, " ", choice), *filter(None, (merge, effect, way.obstacle)))
    else:
        hints = (choice, keep)
    request = Held(
        reason=Hold.APPROVAL,
        message=sentence(what[0].upper() + what[1:]),
        remedy=Remedy(keep, " ", choice),
        approval=key,
        repeats_request=True,
    )
    asked = replace(planned, reason=what, hints=hints, around=edit)
    held = approvals.require(builder, asked, f"to undo a change: {what}", request)
    if held is not None and edit not in builder.edits_around:
        builder.edits_around.append(edit)
    if held is not None and held.is_refused:
        inputs = builder.inputs
        refusal = approvals.approval_of(builder.orders, inputs.history, asked.action, inputs.now)
        assert refusal is not None, "only an order refuses"
        again = command("qlop", "revoke", refusal.id)
        return replace(held, remedy=Remedy(keep, " To be asked again: ", again, "."))
    return held
