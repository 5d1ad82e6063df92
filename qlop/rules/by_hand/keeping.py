"""Decide whether the daemon writes the changes of a guest into its manifest (``byHand: keep``).

All open changes of a guest are one commit, or one question. ``controller/keep/`` does the writing.
"""

from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

from qlop.model.action.action import RebootGuest
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import wording
from qlop.model.guest.impact import Impact
from qlop.model.history import by_hand_text
from qlop.model.history.by_hand import SERIES_GAP, HandChange, HandState, Watched
from qlop.model.ids import ActionId
from qlop.model.messages.remedy import Remedy
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.keeping import Keeping, Obstacle
from qlop.model.plan.plan import NOTES, PlanInput
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.secrets.masking import may_hold_login
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import STOPS_CARE, Held, Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.by_hand import origin, weakening
from qlop.rules.by_hand.values import OF_VOLUME, PUBLIC, Fields
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions import suspend
from qlop.rules.reverts.fields import key_of
from qlop.rules.rollback import bad_revision

EDITS_MAX = 8
"""With so many edits of a field in one series, a program is probably at work."""


def is_unchecked(source: PlanInput) -> bool:
    """Return whether qlop has yet to find out if it went back in time."""
    return source.absence is not None and source.absence.unread is None


def without_unasked_reboot(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, found: Watched
) -> DesiredGuest:
    """Return ``want`` with a policy that asks before it reboots for a kept value."""
    policy, have = want.change_policy, config_of(guest)
    if not (found.changes and have.pending):
        return want
    live = Fields(want, guest, have)
    kept = (one.field for one in found.changes if origin.is_kept_and_pending(live, one))
    keys = builder.kept_pending[want.name] = frozenset(map(key_of, kept))
    unasked = {ChangeMode.DO, ChangeMode.WINDOW}
    modes = {
        key: ChangeMode.ASK for key in sorted(keys) if policy.of(key, Impact.REBOOT) in unasked
    }
    return replace(want, change_policy=replace(policy, fields={**policy.fields, **modes}))


def decide(builder: PlanBuilder, live: Fields, found: Watched, *, is_answered: bool) -> Keeping:
    """Return what happens to the changes of a guest. If nobody is asked, its hold says so."""
    source = builder.source
    obstacle, refusal = source.writing.obstacle_of(found), source.why_unwritable
    keep = Remedy("Keep it: ", source.command_to_keep(found), ".")
    asked = Keeping(remedy=keep, is_answered=is_answered, own_reboot=_own_reboot(builder, found))
    if not live.want.change_policy.keeps_by_hand:
        return asked
    asked = replace(asked, restless=tuple(_restless(builder, live, found)))
    if is_answered or not found.open:
        return asked
    if why := next(filter(None, _objections(builder, live, found, asked)), refusal):
        return replace(asked, why_asked=f"qlop does not keep this by itself. {why}")
    later = _why_later(builder, live, found)
    due = tuple(origin.as_sent(one, source.now) for one in found.changes)
    if not later and due != found.changes:
        builder.watched[found.vmid] = replace(found, changes=due)
        builder.replan_at(source.now)  # The journal must have this before the write.
    if obstacle is not None and not obstacle.is_outage:
        why = f"qlop could not keep this by itself. {obstacle.why}"
        return replace(asked, why_asked=why, is_due=not later)
    _hold(builder, live, found, later, obstacle)
    return replace(asked, is_automatic=True, is_due=not later)


def _own_reboot(builder: PlanBuilder, found: Watched) -> ActionId | None:
    """Return the request for a reboot that only kept values need. As in PVE, it is not urgent."""
    keys, held = (
        builder.kept_pending.get(found.name),
        held_in(builder.verdicts[found.name].verdict),
    )
    if not keys or found.open or held is None or not held.repeats_request:
        return None
    for planned in builder.awaiting_approval.values():
        action = planned.action
        is_reboot = isinstance(action, RebootGuest) and action.vmid == found.vmid
        if is_reboot and not planned.changes:
            builder.reword_hold(found.name, replace(held, is_intended=True))
            return planned.id
    return None


def _restless(builder: PlanBuilder, live: Fields, found: Watched) -> Iterator[str]:
    for one in found.changes:
        calm_at = (one.ended_at or one.noticed_at) + SERIES_GAP
        if (
            one.origin is not None
            and one.origin.edits >= EDITS_MAX
            and one.state is not HandState.KEPT
            and builder.source.now < calm_at
            and live.want.change_policy.of_field(one.field) is not ChangeMode.IGNORE
        ):
            builder.replan_at(calm_at)
            yield one.field


def _objections(
    builder: PlanBuilder, live: Fields, found: Watched, asked: Keeping
) -> Iterator[str]:
    """Yield the reasons to ask a person. Some are empty."""
    if any(one.origin and one.origin.went_back for one in found.open):
        yield "It may come from a rollback or a restore."
    yield from (weakening.of(builder.source.observed, live, one) for one in found.open)
    for one in found.open:
        key = wording.key_text(found.kind, one.field)
        if not one.is_certain:
            yield "It can't be told from a commit."
        elif one.origin is None:
            yield "It is older than `byHand: keep`."
        elif origin.wanted(live, one.field) not in {one.origin.agreed_with, *one.origin.sent}:
            yield f"A commit has changed {key} too."
        elif one.field == NOTES and (one.is_secret or _adds_login(one)):
            yield (
                "The notes may contain a password. Remove it, or leave the notes to PVE with"
                " `fields: {description: ignore}` under `changes`."
            )
        elif one.is_secret and one.field not in PUBLIC:
            yield f"The value of {key} may be secret."
        elif one.field in asked.restless:
            yield f"The value of {key} changes again and again."
    trial = builder.trial(live.want, live.guest)
    if bad_revision.why_not_applied(builder, live.want) or (trial and trial.bad):
        yield "The last change of the service has failed, and a new commit would repeat it."


def _adds_login(change: HandChange) -> bool:
    """Return whether new lines of the notes may have a secret, perhaps below an old heading."""
    old, new = {*change.before.splitlines()}, change.after.splitlines()
    pairs = pairwise(["", *filter(str.strip, new)])
    return any(may_hold_login(f"{above}\n{line}") for above, line in pairs if line not in old)


def _why_later(builder: PlanBuilder, live: Fields, found: Watched) -> str:
    """Return when qlop writes the changes, empty if now."""
    source, guest = builder.source, live.guest
    if suspend.hold_of_guest(builder.orders, live.want, (guest.node,)):
        return "after the suspension"
    due_at = max(one.noticed_at for one in found.open) + source.writing.wait
    if source.now < due_at:
        builder.replan_at(due_at)
        return f"at {utc_text(due_at)}, unless more edits follow"
    held = held_in(builder.verdicts[found.name].verdict)
    if held is not None and held.reason in STOPS_CARE | {Hold.VERIFYING}:
        return "when nothing else works on the guest"
    only = frozenset({guest.vmid})
    builder.ask(Questions(deleted=only, configurations=only))
    if is_unchecked(source) or not isinstance(source.observed.guest_tasks.get(guest.vmid), Known):
        return "when it has read the task lists of the nodes"
    return ""


def _hold(
    builder: PlanBuilder, live: Fields, found: Watched, later: str, outage: Obstacle | None
) -> None:
    other = held_in(builder.verdicts[found.name].verdict)
    has_volume = any(one.field.endswith(OF_VOLUME) for one in found.open)
    if other is not None and not (has_volume and other.reason is Hold.UNSUPPORTED_CHANGE):
        return
    when = later or (f"as soon as it can. {outage.why}" if outage else "now")
    held = Held(
        reason=Hold.KEEPING,
        message=sentence(by_hand_text.changed(found, found.open)),
        remedy=sentence(f"qlop writes this into the manifest {when}"),
    )
    suspended = suspend.hold_of_guest(builder.orders, live.want, (live.guest.node,))
    builder.reword_hold(found.name, suspended or held)
