"""The gauges of the state of guests."""

from collections.abc import Iterator

from qlop.model.guest.health import Condition
from qlop.model.plan.verdict import Act, Held, Hold, held_in
from qlop.model.status import Status, SubjectStatus
from qlop.telemetry.gauges.gauge import Series, StatusGauge, counting, single, timestamp

GUEST = ("guest", "service")
"""The labels of a guest. Its node is not one of them, so a migration does not reset an alert."""


def _holds(status: Status) -> Iterator[tuple[SubjectStatus, Held]]:
    return ((guest, held) for guest in status.subjects if (held := held_in(guest.verdict)))


def _healthy(status: Status) -> Series:
    for guest in status.subjects:
        if guest.health is not None and guest.health.condition is not Condition.UNKNOWN:
            yield (guest.name, guest.service), guest.health.condition is Condition.HEALTHY


def _next_grace_end(status: Status) -> float:
    ends = (held.until for _, held in _holds(status) if held.reason is Hold.TOMBSTONED)
    return timestamp(min(filter(None, ends), default=None))


GAUGES = (
    single("guests_wanted", "Guests in the manifests.", lambda status: len(status.subjects)),
    single("guests_ready", "Guests that match their manifests.", lambda status: status.ready),
    single(
        "guests_drifted",
        "Guests that differ from their manifests and are being changed.",
        lambda status: sum(isinstance(guest.verdict, Act) for guest in status.subjects),
    ),
    counting(
        "guests_held",
        "Guests with held changes, by reason.",
        lambda status: (held.reason for _, held in _holds(status)),
        reason=Hold,
    ),
    counting(
        "guests_health",
        "Guests with health checks, by health.",
        lambda status: (guest.health.condition for guest in status.subjects if guest.health),
        condition=Condition,
    ),
    single(
        "guests_warned",
        "Guests with differences that are only reported (`changes: warn`).",
        lambda status: sum(bool(guest.warnings) for guest in status.subjects),
    ),
    single("guests_unmanaged", "Unmanaged guests.", lambda status: len(status.unmanaged)),
    single(
        "guests_unknown",
        "Guests with unreadable configuration, so that their owner is unknown.",
        lambda status: len(status.unknown),
    ),
    single(
        "tombstone_end_timestamp_seconds",
        "When the next grace period of a removed guest ends; 0 if no guest is waiting for deletion.",
        _next_grace_end,
    ),
    StatusGauge(
        "guest_healthy",
        "1 while all health checks of the guest pass, 0 while one fails; no series while this"
        " is unknown.",
        GUEST,
        _healthy,
    ),
)
