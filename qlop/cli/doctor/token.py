"""Check that the API token has the privileges that the manifests need."""

from collections.abc import Iterable, Mapping

from qlop.model import privileges
from qlop.model.check_result import CheckResult, failure, passed, warning
from qlop.model.desired.state import Desired
from qlop.model.privileges import Feature
from qlop.planner import required_privileges
from qlop.planner.required_privileges import PrivilegeCheck
from qlop.render import pveum

_WORKS_WITHOUT = {
    Feature.BACKUP_JOBS: "qlop makes the backups itself.",
    Feature.SYSTEM_OPTIONS: "Guests that need it are held until you grant it or remove the option.",
    Feature.FILE_SYSTEMS: "There is no alert if the disk of a VM fills up.",
    Feature.POOLS: "Guests that need it are held until you grant it.",
}
"""Features that few sites need, or that have a replacement. Without them there is a warning."""


def check(
    desired: Desired | None,
    listed: Mapping[str, frozenset[str]],
    token_id: str,
    *,
    before_9: bool,
) -> list[CheckResult]:
    """Return the results for each feature. ``listed`` are the privileges of the token by path."""
    if desired is None:
        features = {Feature.READ}
        checks = required_privileges.check_features(features, None, listed, before_9=before_9)
    else:
        checks = required_privileges.check(desired, listed, before_9=before_9)
    if _is_read_only(checks, listed):
        checks = tuple(found for found in checks if found.feature is Feature.READ)
        note = warning(
            "The token can only read: `qlop plan` works, but qlop can't change guests.",
            _grant_text([Feature.GUESTS], desired, token_id, before_9=before_9),
        )
        return [*_results(checks, token_id, before_9=before_9), note]
    return _results(checks, token_id, before_9=before_9)


def _is_read_only(checks: Iterable[PrivilegeCheck], listed: Mapping[str, frozenset[str]]) -> bool:
    """Return whether the token has no privilege to change guests, although manifests need it."""
    needs_changes = any(found.feature is Feature.GUESTS for found in checks)
    changing = {
        name
        for grant in privileges.grants_of([Feature.GUESTS])
        for name in grant.privileges
        if name.startswith("VM.")
    }
    given = frozenset[str]().union(*listed.values())
    return needs_changes and not given & changing


def _results(
    checks: Iterable[PrivilegeCheck], token_id: str, *, before_9: bool
) -> list[CheckResult]:
    return [_result(found, token_id, before_9=before_9) for found in checks]


def _result(found: PrivilegeCheck, token_id: str, *, before_9: bool) -> CheckResult:
    if not found.missing:
        return passed(f"The token has all privileges to {found.feature.value}.")
    lacking = "; ".join(
        f"{', '.join(grant.privileges)} on {grant.path}" for grant in found.missing
    )
    commands = "\n".join(pveum.role_commands(found.missing, token_id, before_9=before_9))
    text = f"The token can't {found.feature.value}. It lacks {lacking}."
    remedy = f"As root on any node:\n{commands}"
    if found.feature in _WORKS_WITHOUT:
        return warning(f"{text} {_WORKS_WITHOUT[found.feature]}", remedy)
    return failure(text, remedy)


def _grant_text(
    features: Iterable[Feature], desired: Desired | None, token_id: str, *, before_9: bool
) -> str:
    grants = required_privileges.required_grants(features, desired)
    commands = pveum.role_commands(grants, token_id, before_9=before_9)
    return "\n".join(["To allow changes, as root on any node:", *commands])
