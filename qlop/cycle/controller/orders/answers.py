"""Find the state of an approval, of the answer to a fuse, and of a release."""

from typing import Final

from qlop.cycle.controller.orders.facts import OrderFacts, plain, unfinished
from qlop.model.action.action_id import action_name, approval_key, does
from qlop.model.action.verb import Verb
from qlop.model.orders.orders import Acknowledge, Approve, Release
from qlop.model.status.order_state import OrderState, Stage
from qlop.reporting.descriptions.order import noun_of

_OF_MANIFESTS: Final = frozenset({
    Verb.CONFIGURE, Verb.EDIT, Verb.MIGRATE, Verb.MOVE_DISK, Verb.PROVISION, Verb.REBOOT,
    Verb.REPLACE, Verb.RESIZE, Verb.SHUTDOWN,
})  # fmt: skip
"""The actions that an edit of the manifests asks for, and that the next edit can replace."""


def approval(order: Approve, facts: OrderFacts) -> OrderState:
    """Return the state of an approval. The daemon revokes one that ends before its time."""
    if order.id not in facts.open_ids or order.is_refusal:
        return plain(order, facts)
    subject, verb, _ = action_name(order.action)
    if _is_overtaken(order, facts):
        why = f"newer manifests have replaced the approved {noun_of(verb)} of {subject}"
        return OrderState(Stage.ENDED, why)
    if not order.has_begun(facts.inputs.now):
        return OrderState(Stage.PLANNED)
    return unfinished(facts.status.guest_named(subject))


def _is_overtaken(order: Approve, facts: OrderFacts) -> bool:
    """Return whether newer manifests need another approval, or no change at all."""
    status = facts.status
    history = facts.inputs.history
    name = action_name(order.action)
    if name.verb not in _OF_MANIFESTS or order.drain or order.returns_to:
        return False
    commits = [commit for commit in history.incomplete_commits.values() if commit.at > order.at]
    if guest := status.guest_named(name.subject):
        is_edited = (
            guest.vmid is not None and history.revised_at.get(guest.vmid, order.at) > order.at
        )
        if guest.is_ready:
            return is_edited
        if not is_edited and all(guest.service not in commit.services for commit in commits):
            return False
    elif not commits:
        return False
    asked = {approval_key(step.action) for step in (*status.awaiting_approval, *status.offers)}
    return order.action not in asked and any(does(key, name.verb, name.subject) for key in asked)


def fuse(order: Acknowledge, facts: OrderFacts) -> OrderState:
    """Return "done" while nothing is left of what the fuse has held. The order stays in force."""
    status = facts.status
    left: set[str] = {subject.name for subject in status.everything if not subject.is_ready}
    removed = {guest.service for guest in status.subjects if guest.orphan}
    subjects = {action_name(action).subject for action in order.actions}
    if status.only_watches or left & subjects or removed & order.services:
        return plain(order, facts)
    return OrderState(Stage.DONE)


def release(order: Release, facts: OrderFacts) -> OrderState:
    """Return "done" as soon as the journal has the release, also if the guest is not read again."""
    released_at = facts.inputs.history.released_at.get(order.vmid)
    if released_at is not None and released_at >= order.at:
        return OrderState(Stage.DONE)
    return plain(order, facts)
