"""What the daemon shows of guests that should survive the death of their node."""

from datetime import timedelta
from typing import Final

from qlop.features.survive.show.outlook import outlook_text
from qlop.model.features.survive import SurviveState
from qlop.model.needs import Need
from qlop.model.problem import SLOW, Problem, Problems, Proof, Topic
from qlop.model.status import Status
from qlop.model.waits import key_of, need_in
from qlop.text.gauge import GUEST, StatusGauge, of_each

CHANGE: Final = 3
"""So many times the delay: during a move or a swap, the rules of PVE HA follow the guest."""

_TITLES = {
    SurviveState.BROKEN: "Guest {} would not survive the death of its node.",
    SurviveState.LATE: "The copy of {} is getting too old.",
    SurviveState.UNKNOWN: "qlop can't check whether {} would survive the death of its node.",
    SurviveState.PREPARING: "Guest {} is still not ready for the death of its node.",
}


def problems(status: Status, delay: timedelta) -> Problems:
    """Yield the guests that are not ready. A late copy is reported at once."""
    is_expected = bool(status.drains) or not all(node.online for node in status.nodes)
    delays = {
        SurviveState.BROKEN: (SLOW if is_expected else CHANGE) * delay,
        SurviveState.LATE: timedelta(),
    }
    is_read = status.quorate and status.reconciled_at == status.at
    for one in status.survive if is_read else ():
        if need_in(status, one) is Need.PERSON:
            problem = Problem(
                key=key_of(one),
                topic=Topic.BACKUPS,
                title=_TITLES[one.state].format(one.guest),
                details=(outlook_text(one, status.at), one.remedy),
                subject=one.guest,
                proof=Proof.SURVIVE,
            )
            yield problem, delays.get(one.state, SLOW * delay)


_of_guests = of_each(
    "guest", GUEST, lambda status: (((one.guest, one.service), one) for one in status.survive)
)

GAUGES = (
    StatusGauge(
        "guest_survive_state",
        "Always 1, for each guest with survive, ha or replication; the label"
        " `state` says whether the guest would survive the failure of its node.",
        (*GUEST, "state"),
        lambda now: (((one.guest, one.service, one.state.value), 1) for one in now.survive),
    ),
    _of_guests(
        "copy_timestamp_seconds",
        "Time of the oldest copy from which a replicated guest may start if its node dies.",
        lambda one: one.copied_at.timestamp() if one.copied_at else None,
    ),
    _of_guests(
        "max_data_loss_seconds",
        "The maxDataLoss of a guest with survive.",
        lambda one: one.data_loss_max.total_seconds() if one.data_loss_max else None,
    ),
)
