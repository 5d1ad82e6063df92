"""Convert and check the load test of a service."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import timedelta
from hashlib import sha256

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.features.load_tests import LoadTest
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.contact_address import gateway
from qlop.model.desired.state import DesiredGuest, DesiredService
from qlop.model.features.files import CONTENT_BYTES_MAX
from qlop.model.features.load_tests import DesiredLoadTest
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import GuestName
from qlop.model.messages.finding import Finding
from qlop.model.orders.renames import may_be_guest_of

# Convert the load test of a service, with all defaults.

DEFAULT_USERS = 50
DEFAULT_DURATION = timedelta(seconds=100)


def load_test(spec: ServiceSpec) -> DesiredLoadTest | None:
    """Return the load test, None if the service has none."""
    part = spec.load_test
    if part is None:
        return None
    return DesiredLoadTest(
        scheme=part.scheme or "http",
        host=part.host or "",
        port=part.port or (443 if part.scheme == "https" else 80),
        path=part.path or "/",
        script=part.script or "",
        users=part.users or DEFAULT_USERS,
        duration=part.duration or DEFAULT_DURATION,
        thresholds={metric: tuple(rules) for metric, rules in (part.thresholds or {}).items()},
        runner=GuestName(part.runner) if part.production and part.runner else None,
        digest=sha256(part.model_dump_json(exclude_none=True).encode()).hexdigest()[:8],
    )


# Check that the load test of a service can run.

DURATION_MAX = timedelta(hours=1)
"""Changes wait for two measurements, and other tests wait too."""

_KEY = "loadTest"


def check_load_test(
    origins: ValueOrigins,
    spec: ServiceSpec,
    cluster: ClusterSpec | None,
    guests: Sequence[DesiredGuest],
) -> Iterator[Finding]:
    """Yield the errors in ``loadTest``."""
    part = spec.load_test
    if part is None or not guests:
        return
    yield from _check_values(origins, part)
    if not gateway(guests[0]):
        message = "a load test requires a fixed IPv4 address"
        yield origins.error((_KEY,), "missing", message, "add address to one of the networks")
    if part.production and part.runner is None:
        message = "a load test in production requires a VM that runs k6"
        yield origins.error((_KEY, "production"), "missing", message, "add runner: NAME")
    if part.runner is not None and not part.production:
        message = "runner is only for production: copies are tested from testNetwork.runner"
        yield origins.error((_KEY, "runner"), "no-effect", message, "remove it")
    if cluster is None:
        return
    if part.production and not guests[0].windows:
        message = "a load test in production requires a maintenance window"
        yield origins.error((_KEY, "production"), "missing", message, "add windows")
    if not part.production and cluster.test_network is None:
        message = "a load test runs on a copy, which requires a test network"
        yield origins.error((_KEY,), "missing", message, "add testNetwork to the Cluster document")


def _check_values(origins: ValueOrigins, part: LoadTest) -> Iterator[Finding]:
    if part.duration is not None and part.duration > DURATION_MAX:
        yield origins.error((_KEY, "duration"), "out-of-range", "duration must not exceed 1h")
    if part.script is None:
        return
    if len(part.script.encode()) > CONTENT_BYTES_MAX:
        yield origins.error((_KEY, "script"), "too-large", "the script is larger than 32 KiB")
    if "default" not in part.script or "BASE_URL" not in part.script:
        message = "the script must export a default function that requests __ENV.BASE_URL"
        hint = "write the text of the script, not the name of a file"
        yield origins.error((_KEY, "script"), "malformed", message, hint)
    if part.path is not None:
        message = "path has no effect with a script"
        yield origins.error((_KEY, "path"), "no-effect", message, "remove one of them")


def check_runner(
    origins: ValueOrigins,
    service: DesiredService,
    guests: Iterable[DesiredGuest],
    invalid: Iterable[str],
) -> Iterator[Finding]:
    """Yield an error if the runner of a test in production is not a VM of another service.

    The guests of ``invalid`` services are not known.
    """
    name = service.load_test.runner if service.load_test is not None else None
    if name is None or may_be_guest_of(invalid, name):
        return
    runner = next((guest for guest in guests if guest.name == name), None)
    if runner is None or runner.kind is not GuestKind.VM or runner.service == service.name:
        message = f"{name} is not a VM of another service"
        hint = "name a managed VM with the guest agent and k6"
        yield origins.error((_KEY, "runner"), "unknown-guest", message, hint)
