"""Build two ids for each action: one for the journal, and one for approvals."""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import fields
from typing import NamedTuple

from qlop.model.action.action import Action, Creation
from qlop.model.action.verb import Verb, verb_of
from qlop.model.guest.lineage import TIME
from qlop.model.ids import ActionId
from qlop.model.subject import SubjectKind, parse_subject

_BY_WORD = {verb.value: verb for verb in Verb}

_LEFT_OUT = frozenset({"digest", "writes", "with_conntrack", "older", "format", "discards"})
"""Fields that depend on the time of the decision. Ids depend only on what the action does.
The format of a clone follows from its manifest, and stored plans and approvals don't have it."""
_ONLY_IF_SET = frozenset({"leaves", "pending"})
"""Fields that ids contain only if they are set, so that stored approvals stay valid."""
_NAMES_IN_IDS = {"successor": "heir", "moved_disks": "carries"}
"""Former names of fields. Ids keep them, so that stored approvals and journals stay valid."""


def action_id(action: Action) -> ActionId:
    """Return ``subject/verb/fingerprint``. Equal changes on the same node have the same id."""
    return _id(action, _LEFT_OUT)


class ActionName(NamedTuple):
    """What an id stands for. Orders and the history store only ids."""

    subject: str
    word: str
    """The verb for messages."""
    fingerprint: str

    @property
    def verb(self) -> Verb | None:
        """Return the verb, None for one of a newer version."""
        return _BY_WORD.get(self.word)


def action_name(action: ActionId) -> ActionName:
    """Return what an id stands for. No other code takes an id apart."""
    rest, _, fingerprint = action.rpartition("/")
    subject, _, word = rest.rpartition("/")
    return ActionName(subject, word, fingerprint)


def does(action: ActionId, verb: Verb, subject: str | SubjectKind) -> bool:
    """Return whether an action has this verb, and this subject or one of this kind."""
    name = action_name(action)
    if isinstance(subject, SubjectKind):
        about = parse_subject(name.subject)
        return name.verb is verb and about is not None and about.kind is subject
    return name.subject == subject and name.verb is verb


def approval_key(action: Action) -> ActionId:
    """Return the id under which an action is approved. It is the same on every node.

    So an approval stays valid if the guest migrates. For a new guest, people approve the node
    too.
    """
    if isinstance(action, Creation):
        return action_id(action)
    return _id(action, _LEFT_OUT | {"node"})


def _id(action: Action, left_out: Iterable[str]) -> ActionId:
    parts = (
        f"{_NAMES_IN_IDS.get(item.name, item.name)}={_stable(getattr(action, item.name))}"
        for item in fields(action)
        if item.name not in left_out
        and (item.name not in _ONLY_IF_SET or getattr(action, item.name))
    )
    digest = hashlib.sha256("\n".join(parts).encode()).hexdigest()[:12]
    return ActionId(f"{action.subject}/{verb_of(action).value}/{digest}")


def _stable(value: object) -> str:
    """Return a value as text, without the times in the line of an owner mark."""
    if isinstance(value, Mapping):
        return TIME.sub("", repr(sorted(value.items())))
    if isinstance(value, frozenset):
        return repr(sorted(value))
    return TIME.sub("", repr(value))
