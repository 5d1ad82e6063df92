"""Do not create a guest while an existing guest could be it.

A second guest would have the same addresses and no data. Only a person can decide which guest
it is. The hold names the guest, what both have in common, and the command for each answer.
"""

from collections.abc import Sequence

from qlop.model.desired.state import DesiredGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from qlop.model.subject import SubjectKind
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.backup_jobs import jobs_by_guest
from qlop.rules.existence import interrupted_creation, missing_guest
from qlop.rules.ownership.lookalike import Lookalike

NAMED_MAX = 5
"""How many guests a message names. The others follow when a person has decided about these."""
REASONS_MAX = 3


def why_it_may_exist(
    builder: PlanBuilder, want: DesiredGuest, *, generation: int = 0
) -> Held | None:
    """Return the hold of a guest that may already exist, None if no guest could be it.

    The possible guests are read in every cycle until a person has decided, because PVE does not
    log changes to the notes of a container.
    """
    found = builder.lookalikes.of(want, generation=generation)
    # PVE may still list the remains of a failed restore with the name of the deleted guest.
    found = tuple(one for one in found if not _is_remains(builder, one.guest))[:NAMED_MAX]
    if not found:
        return None
    restoring = [builder.tasks.get(match.guest.vmid) for match in found]
    if all(task is not None and task.verb in missing_guest.RESTORES for task in restoring):
        return missing_guest.why_not_recreated(builder, want) or Held(
            reason=Hold.TASK_RUNNING,
            message="Not created: it may be the guest that is being restored"
            f" ({', '.join(_text(match.guest) for match in found)}).",
            remedy="Wait for the restore to finish.",
        )
    builder.reread |= {match.guest.vmid for match in found}
    mismatched = builder.ownership.mismatched.get(want.replica)
    is_mismatch = any(match.guest is mismatched for match in found)
    named = "; ".join(
        f"{_text(match.guest)} may be {want.name} ({', '.join(match.reasons[:REASONS_MAX])})"
        for match in found
    )
    service = builder.source.desired.services.get(want.service)
    if service and service.backup and builder.source.observed.objects.get(SubjectKind.BACKUP_JOB):
        is_saved = any(match.guest.vmid in jobs_by_guest(builder) for match in found)
        named += "" if is_saved else ". qlop does not back it up until you decide"
    return Held(
        reason=Hold.IDENTITY_MISMATCH if is_mismatch else Hold.POSSIBLE_DUPLICATE,
        message=f"Not created, because the guest may exist already: {named}.",
        remedy=_remedy(builder, want, found),
    )


def _is_remains(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    is_empty = interrupted_creation.is_empty_vm(guest)
    return is_empty and interrupted_creation.find_at(builder, guest) is not None


def _is_unused(guest: ObservedGuest) -> bool:
    """Return whether the owner mark of a guest says that another one is in use."""
    mark = guest.config.value.mark if isinstance(guest.config, Known) else None
    return mark is not None and mark.vmid == guest.vmid and not mark.is_in_use


def _text(guest: ObservedGuest) -> str:
    """Return a guest for messages: ``VM 105 (web on pve1)``."""
    kind = guest.kind.noun
    template = " template" if guest.template else ""
    return f"{kind}{template} {guest.vmid} ({guest.name or 'unnamed'} on {guest.node})"


def _remedy(builder: PlanBuilder, want: DesiredGuest, found: Sequence[Lookalike]) -> str:
    vmids = " ".join(str(match.guest.vmid) for match in found)
    condition = "If it is another guest" if len(found) == 1 else "If none of them is"
    not_ours = f"{condition}: `qlop not-ours {vmids}`."
    cluster = next((match.cluster for match in found if match.cluster is not None), None)
    if cluster is not None:
        new = builder.source.desired.cluster.name
        return f"If the cluster was renamed: `qlop rename-cluster {cluster} {new}`. {not_ours}"
    line = builder.ownership.generations.get(want.replica)
    is_unused = line and line.is_in_doubt and all(_is_unused(match.guest) for match in found)
    if want.replica in builder.ownership.owned or is_unused:
        return f"If it is left over from this replacement, destroy it in PVE. {not_ours}"
    claims = [
        f"`qlop claim {want.name} {match.guest.vmid}`"
        for match in found
        if not match.guest.template and match.guest.kind is want.kind
    ]
    if not claims:
        return f"To create {want.name} beside it: `qlop not-ours {vmids}`."
    return f"If this is {want.name}: {' or '.join(claims)}. {not_ours}"
