"""Send a desired state to another process: only what has changed since the last time."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from itertools import islice

from qlop.model.bugs import Origin
from qlop.model.desired.commit import Commit
from qlop.model.desired.state import Desired, DesiredGuest, DesiredService
from qlop.model.ids import ServiceName
from qlop.model.messages.finding import Finding
from qlop.model.value_class import value_class

BATCH = 100
"""Services in one message. It is read in a few milliseconds, so other tasks run in between."""

READ = b"r"
"""The request to read the manifests again."""

COPY = b"c"
"""The request for a copy of the reader. The socket of the copy comes with it."""

WithGuests = tuple[DesiredService, tuple[DesiredGuest, ...]]


@value_class
class SomeServices:
    """Services that are new or changed. They become active with the next ``ReadResult``."""

    services: tuple[WithGuests, ...]


@value_class
class ReadResult:
    """The result of reading all manifests once.

    ``requests`` is the number of requests that it answers, 0 if a changed file was the reason.
    """

    requests: int
    findings: tuple[Finding, ...]
    busy: str
    is_changed: bool
    rest: Desired | None = None
    """The state ``without_services``, None if there was an error."""
    removed: tuple[ServiceName, ...] = ()
    digest: bytes = b""
    """The ``digest_of_tree`` of the files, empty if there was an error."""
    commit: Commit | None = None
    """The commit of the files, None if they are in a directory."""


@value_class
class Copied:
    """The answer to ``COPY``. The copy knows what the reader has sent before this message."""

    pid: int | None
    """None if the system has refused another process."""


Message = SomeServices | ReadResult | Copied | Origin
"""An ``Origin`` is the last message of a process that a bug has ended."""


def without_services(desired: Desired) -> Desired:
    """Return the part of the state that is sent whole each time."""
    return replace(desired, services={}, guests={})


def services_changed(before: Desired | None, now: Desired) -> Iterator[SomeServices]:
    """Yield the services of ``now`` that are new, or other objects than in ``before``."""
    changed = (
        (service, tuple(now.guests[name] for name in service.guests))
        for service in now.services.values()
        if before is None or before.services.get(service.name) is not service
    )
    while batch := tuple(islice(changed, BATCH)):
        yield SomeServices(services=batch)


def services_removed(before: Desired | None, now: Desired) -> tuple[ServiceName, ...]:
    """Return the services that are in ``before``, but not in ``now``."""
    return tuple(name for name in before.services if name not in now.services) if before else ()


@dataclass(slots=True)
class ReceivedState:
    """The desired state in the process that receives the messages."""

    desired: Desired | None = None
    _services: dict[ServiceName, WithGuests] = field(default_factory=dict)
    _pending: list[WithGuests] = field(default_factory=list)

    def copy(self) -> ReceivedState:
        """Return the state after the last result. Messages to one do not change the other."""
        return ReceivedState(self.desired, dict(self._services))

    def take_services(self, message: SomeServices) -> None:
        """Keep services until the result of their read arrives."""
        self._pending += message.services

    def take_result(self, result: ReadResult) -> Desired | None:
        """Return the new desired state. If nothing has changed, return the same object.

        Return None if the manifests have an error. ``desired`` does not change then.
        """
        if result.rest is None:
            self._pending.clear()
            return None
        is_same = (
            self.desired is not None
            and not self._pending
            and not result.removed
            and without_services(self.desired) == result.rest
        )
        if is_same:
            return self.desired
        self._services |= {services[0].name: services for services in self._pending}
        self._pending.clear()
        for name in result.removed:
            del self._services[name]
        ordered = [self._services[name] for name in sorted(self._services)]
        self.desired = replace(
            result.rest,
            services={service.name: service for service, _ in ordered},
            guests={guest.name: guest for _, guests in ordered for guest in guests},
        )
        return self.desired
