"""Convert the load test of a service, with all defaults."""

from datetime import timedelta
from hashlib import sha256

from qlop.manifest.schema.service import ServiceSpec
from qlop.model.features.load_tests import DesiredLoadTest
from qlop.model.ids import GuestName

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
