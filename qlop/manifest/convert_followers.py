"""Check and complete a service that follows its template (``source.clone.follow``)."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.manifest.convert_service import Converted
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.cluster.policy import PrunePart
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.change_policy import ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.finding import Finding

_FOLLOW = ("source", "clone", "follow")


def with_following(
    converted: Converted, spec: ServiceSpec, cluster: ClusterSpec | None, templates: frozenset[str]
) -> Converted:
    """Return a service with a canary and with the policy for new versions, if it follows."""
    clone = spec.source.clone if spec.source is not None else None
    if clone is None or not clone.follow or not converted.guests or cluster is None:
        return converted
    origins, update = converted.origins, converted.service.update
    if errors := [*_errors(origins, spec, str(clone.template), templates)]:
        return replace(converted, guests=(), findings=(*converted.findings, *errors))
    first = converted.guests[0]
    policy = replace(first.change_policy, new_version=_mode(spec, first))
    return replace(
        converted,
        service=replace(converted.service, update=replace(update, canary=update.canary or 1)),
        guests=tuple(replace(guest, change_policy=policy) for guest in converted.guests),
        findings=(*converted.findings, *_warnings(origins, spec, cluster)),
    )


def _mode(spec: ServiceSpec, guest: DesiredGuest) -> ChangeMode:
    """Return the mode of downtime, where only the modes that the manifest writes count."""
    default = ChangeMode.WINDOW if guest.windows else ChangeMode.DO
    impact = spec.changes.impact if spec.changes is not None else None
    if impact is None:
        return default
    lower = (ChangeMode(one) for one in (impact.none, impact.hot, impact.reboot) if one)
    return strictest(ChangeMode(impact.downtime or default), *lower)


def _errors(
    origins: ValueOrigins, spec: ServiceSpec, template: str, templates: frozenset[str]
) -> Iterator[Finding]:
    if template not in templates:
        message = f"follow requires a Template document, and Template {template} is not found"
        hint = suggestions.did_you_mean(template, templates, "add the Template, or remove follow")
        yield origins.error(("source", "clone", "template"), "missing", message, hint)
    if spec.when_missing != "recreate":
        message = "follow is only for guests without data: each new version replaces them"
        hint = "add whenMissing: recreate if the system disk has no data, or remove follow"
        yield origins.error(_FOLLOW, "missing", message, hint)
    if spec.vmid is not None:
        message = "with follow, each new version creates a guest with another VMID"
        yield origins.error(("vmid",), "contradiction", message, "remove vmid")
    if spec.protection:
        message = "follow replaces the guests, and protection forbids this"
        yield origins.error(("protection",), "contradiction", message, "write protection: false")


def _warnings(origins: ValueOrigins, spec: ServiceSpec, cluster: ClusterSpec) -> Iterator[Finding]:
    name = origins.entry.name
    prune = (cluster.policy.prune if cluster.policy else None) or PrunePart.with_defaults()
    if (prune.services or {}).get(name, prune.mode) != "destroy":
        message = "replaced guests are never destroyed, so the service soon stops following"
        hint = f"add to the Cluster: policy: {{prune: {{services: {{{name}: destroy}}}}}}"
        yield origins.warning(_FOLLOW, "kept-for-ever", message, hint)
    elif prune.backup != "notNeeded" and not spec.backup:
        message = "replaced guests are destroyed only after a backup, and the service has none"
        hint = "add backup, or write policy.prune.backup: notNeeded, which is for all services"
        yield origins.warning(_FOLLOW, "kept-for-ever", message, hint)
    if not spec.health:
        message = "without health checks, a broken version replaces all guests"
        yield origins.warning(_FOLLOW, "no-health", message, "add a check to health")
