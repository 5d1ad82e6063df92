"""Check that the API token has the privileges that the manifests need."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from qlop.model import privileges
from qlop.model.check_result import CheckResult, failure, passed, warning
from qlop.model.desired.state import Desired
from qlop.model.privileges import Feature, Grant
from qlop.planner import required_privileges
from qlop.planner.required_privileges import PrivilegeCheck
from qlop.render import pveum

_BASIC = frozenset({Feature.READ, Feature.GUESTS})

_WORKS_WITHOUT = {
    Feature.BACKUP_JOBS: "qlop makes the backups itself.",
    Feature.SYSTEM_OPTIONS: "Guests that need it are held until you grant it or remove the option.",
    Feature.FILE_SYSTEMS: "There is no alert if the disk of a VM fills up.",
    Feature.POOLS: "Guests that need it are held until you grant it.",
}
"""Features that few sites need, or that have a replacement. Without them there is a warning."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Rights:
    """What the API token and its user may do now."""

    token_id: str
    of_token: pveum.Listed
    of_user: pveum.Listed
    before_9: bool

    def commands(self, grants: Sequence[Grant], title: str = "As root on any node:") -> str:
        """Return the commands that add ``grants``, and take nothing away."""
        commands = pveum.adding_commands(
            grants,
            self.token_id,
            of_token=self.of_token,
            of_user=self.of_user,
            before_9=self.before_9,
        )
        return "\n".join([title, *commands])


def check(desired: Desired | None, rights: Rights) -> list[CheckResult]:
    """Return the results for each feature."""
    listed, before_9 = rights.of_token, rights.before_9
    if desired is None:
        features = {Feature.READ}
        checks = required_privileges.check_features(features, None, listed, before_9=before_9)
    else:
        checks = required_privileges.check(desired, listed, before_9=before_9)
    if _is_read_only(checks, listed):
        grants = required_privileges.required_grants([Feature.GUESTS], desired)
        note = warning(
            "The token can only read: `qlop plan` works, but qlop can't change guests.",
            rights.commands(grants, "To allow changes, as root on any node:"),
        )
        return [*(_result(one, rights, ()) for one in checks if one.feature is Feature.READ), note]
    basic = [grant for one in checks if one.feature in _BASIC for grant in one.missing]
    return [*(_result(one, rights, basic) for one in checks), *_hidden(checks, desired, rights)]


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


def _result(found: PrivilegeCheck, rights: Rights, basic: Sequence[Grant]) -> CheckResult:
    """Return the result of a feature. Its narrower paths get the missing ``basic`` grants too."""
    if not found.missing:
        return passed(f"The token has all privileges to {found.feature.value}.")
    lacking = "; ".join(
        f"{', '.join(grant.privileges)} on {grant.path}" for grant in found.missing
    )
    text = f"The token can't {found.feature.value}. It lacks {lacking}."
    remedy = rights.commands([*privileges.repeated_below(basic, found.missing), *found.missing])
    if found.feature in _WORKS_WITHOUT:
        return warning(f"{text} {_WORKS_WITHOUT[found.feature]}", remedy)
    return failure(text, remedy)


def _hidden(
    checks: Iterable[PrivilegeCheck], desired: Desired | None, rights: Rights
) -> Iterator[CheckResult]:
    """Yield a warning for each guest or storage on which a narrower role hides needed privileges."""
    grants = required_privileges.required_grants([one.feature for one in checks], desired)
    for path in dict.fromkeys(grant.path for grant in grants):
        above = path.rpartition("/")[0]
        lost = rights.of_token.get(above, frozenset()) - privileges.privileges_at(
            path, rights.of_token
        )
        hidden = [
            replace(grant, path=path, privileges=names)
            for grant in grants
            if grant.path == above and grant.feature in _BASIC
            if (names := tuple(name for name in grant.privileges if name in lost))
        ]
        if hidden:
            lacking = ", ".join(name for grant in hidden for name in grant.privileges)
            yield warning(
                f"The roles on {path} replace those on {above}. So the token lacks {lacking} there.",
                rights.commands(hidden),
            )
