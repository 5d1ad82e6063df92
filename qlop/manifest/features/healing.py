"""Check what a service says about healing."""

from collections.abc import Iterator

from qlop.manifest.checks.changes import check_windows
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.guest.health_and_updates import Check, Heal
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.messages.finding import Finding


def check_healing(
    origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec | None
) -> Iterator[Finding]:
    """Yield the errors in the healing rules of health checks."""
    for position, check in enumerate(spec.health or ()):
        if check.heal is not None:
            path: Path = ("health", position, "heal")
            yield from _check_rule(origins, spec, check, path)
            yield from check_windows(
                origins, check.heal.not_during or (), (*path, "notDuring"), cluster
            )


def _check_rule(
    origins: ValueOrigins, spec: ServiceSpec, check: Check, path: Path
) -> Iterator[Finding]:
    heal = check.heal or Heal.with_defaults()
    if not (heal.restart_unit or heal.restart or heal.reset):
        message = "heal has no step"
        yield origins.error(path, "no-step", message, "add restartUnit, restart or reset")
    if check.running:
        message = "a guest that is not running is started anyway"
        yield origins.error(
            path, "no-effect", message, "write heal for another check, such as tcp or http"
        )
    if spec.type == "container" and heal.reset:
        message = "a container can't be reset"
        yield origins.error((*path, "reset"), "wrong-kind", message, "use restart: true")
