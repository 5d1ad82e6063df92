"""Remember what qlop has done, so that a status does not have to read the journal again."""

from datetime import datetime, timedelta

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import POWER
from qlop.model.features.drain import NO_SERVICE
from qlop.model.guest.impact import Impact
from qlop.model.guest.wording import DIFFERS
from qlop.model.history import by_hand_text
from qlop.model.history.by_hand import HandState, Watched
from qlop.model.history.deed import Deed
from qlop.model.history.records import OURS, Finished, Intended, ObjectIntended, Outcome
from qlop.model.history.trial import TrialRole

SETUP_TIME = timedelta(hours=1)
"""For so long, the first settings of a new guest are part of its creation."""

_CHANGED, _STARTED, _STOPPED = "changed", "started", "shut down"
_WORDS = {
    Verb.CREATE: "created",
    Verb.CLONE: "created",
    Verb.RESTORE: "restored from a backup",
    Verb.REPLACE: "replaced by a new guest",
    Verb.CONFIGURE: _CHANGED,
    Verb.RESIZE: _CHANGED,
    Verb.ASSIGN_POOL: _CHANGED,
    Verb.START: _STARTED,
    Verb.RESUME: _STARTED,
    Verb.SHUTDOWN: _STOPPED,
    Verb.REBOOT: "rebooted",
    Verb.RESTART: "restarted",
    Verb.RESET: "reset",
    Verb.RESTART_UNIT: "a program was restarted",
    Verb.WRITE_FILE: "files written",
    Verb.PROVISION: "provisioned",
    Verb.UPDATE_PACKAGES: "packages updated",
    Verb.MIGRATE: "moved",
    Verb.ROLLBACK: "rolled back",
    Verb.DESTROY: "deleted",
    Verb.ADD: "added",
    Verb.EDIT: _CHANGED,
    Verb.REMOVE: "removed",
}
"""The other actions are routine, such as backups and snapshots, or steps of one of these."""
_WITH_REASON = frozenset(
    {Verb.RESIZE, Verb.ASSIGN_POOL, Verb.RESTART, Verb.RESET, Verb.RESTART_UNIT}
)
_BOOTS = frozenset({Verb.START, Verb.REBOOT, Verb.RESTART})
_SETTINGS = frozenset(
    {Verb.CONFIGURE, Verb.RESIZE, Verb.ASSIGN_POOL, Verb.WRITE_FILE, Verb.PROVISION}
)


class DeedFold:
    """The deeds in the journal, oldest first."""

    def __init__(self) -> None:
        self._deeds: list[Deed] = []
        self._new: dict[str, Intended] = {}
        """The action with which the creation or the replacement of each guest began."""
        self._unstarted: set[str] = set()
        self._published: tuple[Deed, ...] | None = ()

    def deeds(self) -> tuple[Deed, ...]:
        """Return all deeds. This is the same object until the next deed."""
        if self._published is None:
            self._published = tuple(self._deeds)
        return self._published

    def _add(self, deed: Deed) -> None:
        self._deeds.append(deed)
        self._published = None

    def end_on_object(self, intended: ObjectIntended, finished: Finished) -> None:
        """Note the end of an action on an object of the cluster."""
        if finished.outcome is Outcome.SUCCEEDED and (what := _WORDS.get(intended.verb)):
            self._add(Deed(at=finished.at, subject=intended.subject, service="", what=what))

    def end(self, intended: Intended, finished: Finished, *, is_on_predecessor: bool) -> None:
        """Note the end of an action on a guest."""
        what, at = _WORDS.get(intended.verb), finished.at
        if what is None or finished.outcome is not Outcome.SUCCEEDED or self._is_setup(intended):
            return
        detail = intended.reason if intended.verb in _WITH_REASON else ""
        if intended.verb is Verb.CONFIGURE:  # Its summary ends with the keys and their values.
            detail = intended.summary.partition(": ")[2]
        if owner := expect.OWNER.get(intended):
            what, detail = "adopted" if owner == OURS else "released", ""
        elif intended.role is TrialRole.UNDO:
            what, detail = _WORDS[Verb.ROLLBACK], ""
        elif intended.verb is Verb.MIGRATE:
            what = f"{what} to {intended.target}"
        elif is_on_predecessor:
            what = f"old guest {intended.vmid} {what}"
        service = "" if intended.service == NO_SERVICE else intended.service
        needs_reboot = intended.verb is Verb.CONFIGURE and intended.impact is Impact.REBOOT
        self._add(
            Deed(
                at=at,
                subject=intended.subject,
                service=service,
                what=what,
                detail=detail,
                needs_reboot=needs_reboot and what == _CHANGED,
                is_boot=intended.verb in _BOOTS,
            )
        )

    def _is_setup(self, intended: Intended) -> bool:
        """Return whether an action is only a step of a creation or of a replacement."""
        name, verb = intended.subject, intended.verb
        begun = self._new.get(name)
        if begun is not None and intended.at - begun.at > SETUP_TIME:
            begun = None
            self._unstarted.discard(name)
        if TRAITS[verb].is_creation or verb is Verb.REPLACE:
            is_successor = name in self._unstarted and verb in {Verb.CREATE, Verb.CLONE}
            self._new[name] = intended
            self._unstarted.add(name)
            return is_successor and begun is not None and begun.verb is Verb.REPLACE
        if begun is None or expect.OWNER.is_in(intended):
            return False
        if verb is Verb.START and name in self._unstarted:
            self._unstarted.remove(name)
            return True
        is_same = intended.fingerprint in {"", begun.fingerprint}
        if name in self._unstarted:
            return is_same and verb in _SETTINGS | {Verb.SHUTDOWN}
        # A guest matches its manifest at its first start, so a later difference is an edit.
        if not is_same or intended.reason.startswith(DIFFERS):
            del self._new[name]  # After a revert, actions have the first fingerprint again.
            return False
        return verb in _SETTINGS

    def watch(self, before: Watched | None, guest: Watched) -> None:
        """Note the changes by hand that are undone now, in the place of the action that did it."""
        known = {(one.field, one.ended_at) for one in before.changes} if before else set()
        undone = [
            one
            for one in guest.changes
            if one.state is HandState.UNDONE and (one.field, one.ended_at) not in known
        ]
        if not undone:
            return
        since = min(one.noticed_at for one in undone)
        if any(one.field == POWER for one in undone):
            self._forget_last(guest.name, {_STARTED, _STOPPED}, since)
        if any(one.field != POWER for one in undone):
            self._forget_last(guest.name, {_CHANGED}, since)
        users = ", ".join(sorted({one.by for one in undone if one.by}))
        self._add(
            Deed(
                at=max(one.ended_at or since for one in undone),
                subject=guest.name,
                service=guest.service,
                what=f"changed in PVE{f' by {users}' if users else ''}, and undone",
                detail=by_hand_text.differences(guest.kind, undone),
            )
        )

    def _forget_last(self, name: str, words: set[str], since: datetime) -> None:
        for index in reversed(range(len(self._deeds))):
            deed = self._deeds[index]
            if deed.at < since:
                return
            if deed.subject == name and deed.what in words:
                del self._deeds[index]
                return
