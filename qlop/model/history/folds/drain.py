"""Build the history of drains and migrations from the records of the journal."""

from collections import deque
from datetime import datetime

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import DISABLE, ENABLE, HA_MODE
from qlop.model.features.drain import DrainHistory, Home
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Finished, Inflight, Intended, ObjectIntended, Outcome
from qlop.model.ids import ObjectId, VmId

DURATIONS_KEPT = 20
"""Older migrations say little about the network of today."""


class DrainFold:
    """A ``DrainHistory``, updated with each new record."""

    def __init__(self) -> None:
        self._homes: dict[VmId, Home] = {}
        self._ha_modes: dict[ObjectId, datetime] = {}
        self._durations: deque[tuple[int, float]] = deque(maxlen=DURATIONS_KEPT)
        self._restarts: dict[str, datetime] = {}

    def note(self, home: Home) -> None:
        """Remember or forget the home of a guest."""
        if home.node is None:
            self._homes.pop(home.vmid, None)
        else:
            self._homes[home.vmid] = home

    def end(self, intended: Intended, record: Finished) -> None:
        """Note the end of an action on a guest."""
        if intended.verb is not Verb.MIGRATE or record.outcome is not Outcome.SUCCEEDED:
            return
        if intended.impact is Impact.DOWNTIME:
            self._restarts[intended.subject] = record.at
        if expect.BYTES.is_in(intended) and record.at > intended.at:
            seconds = (record.at - intended.at).total_seconds()
            self._durations.append((expect.BYTES.read(intended), seconds))

    def end_on_object(self, ended: Inflight[ObjectIntended], record: Finished) -> None:
        """Note a change of a maintenance mode. PVE HA may carry out a request much later."""
        mode, is_done = ended.intended.options.get(HA_MODE), record.outcome is Outcome.SUCCEEDED
        if mode == ENABLE and (is_done or ended.dispatched or ended.ambiguous):
            self._ha_modes[ended.intended.subject] = record.at
        if mode == DISABLE and is_done:
            self._ha_modes.pop(ended.intended.subject, None)

    def history(self) -> DrainHistory:
        """Return the current history."""
        return DrainHistory(
            homes=dict(self._homes),
            ha_modes=dict(self._ha_modes),
            durations=tuple(self._durations),
            restarts=dict(self._restarts),
        )
