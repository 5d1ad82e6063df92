"""Send a desired state to another process: only what has changed since the last time."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import islice

from qlop.model.desired.commit import Commit
from qlop.model.desired.features.dumps import DesiredDump
from qlop.model.desired.features.restore_tests import DesiredRestoreTest
from qlop.model.desired.state import Desired, DesiredCluster, DesiredGuest, DesiredService
from qlop.model.finding import Finding
from qlop.model.ids import Revision, ServiceName

BATCH = 100
"""Services in one message. It is read in a few milliseconds, so other tasks run in between."""

WithGuests = tuple[DesiredService, tuple[DesiredGuest, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class SomeServices:
    """Services that are new or changed. They become active with the next ``ReadResult``."""

    services: tuple[WithGuests, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class ReadResult:
    """The result of reading all manifests once.

    ``requests`` is the number of requests that it answers, 0 if a changed file was the reason.
    ``cluster`` and ``revision`` are None if there was an error.
    """

    requests: int
    findings: tuple[Finding, ...]
    busy: str
    is_changed: bool
    cluster: DesiredCluster | None = None
    revision: Revision | None = None
    restore_tests: tuple[DesiredRestoreTest, ...] = ()
    dumps: tuple[DesiredDump, ...] = ()
    secrets: Mapping[str, bytes] = field(default_factory=dict)
    removed: tuple[ServiceName, ...] = ()
    digest: bytes = b""
    """The ``digest_of_tree`` of the files, empty if there was an error."""
    commit: Commit | None = None
    """The commit of the files, None if they are in a directory."""


Message = SomeServices | ReadResult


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

    def take_services(self, message: SomeServices) -> None:
        """Keep services until the result of their read arrives."""
        self._pending += message.services

    def take_result(self, result: ReadResult) -> Desired | None:
        """Return the new desired state. If nothing has changed, return the same object.

        Return None if the manifests have an error. ``desired`` does not change then.
        """
        if result.cluster is None or result.revision is None:
            self._pending.clear()
            return None
        is_same = (
            self.desired is not None
            and not self._pending
            and not result.removed
            and (self.desired.cluster, self.desired.revision) == (result.cluster, result.revision)
        )
        if is_same:
            return self.desired
        self._services |= {services[0].name: services for services in self._pending}
        self._pending.clear()
        for name in result.removed:
            del self._services[name]
        ordered = [self._services[name] for name in sorted(self._services)]
        self.desired = Desired(
            revision=result.revision,
            cluster=result.cluster,
            services={service.name: service for service, _ in ordered},
            guests={guest.name: guest for _, guests in ordered for guest in guests},
            restore_tests=result.restore_tests,
            dumps=result.dumps,
            secrets=result.secrets,
        )
        return self.desired
