"""Warn in a plan of each privilege that its edit needs, and that the daemon's token lacks.

The privileges are read for each such plan, so that a grant ends the warning at once. If they can't
be read, the plan says nothing about them.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.reads import api_reads
from qlop.cycle.planner import edit_privileges
from qlop.model.cluster import privileges
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import names_text
from qlop.model.observed.account import TokenRights
from qlop.model.plan.needed_privilege import MISSING_PRIVILEGE, NeededPrivilege
from qlop.model.plan.preview import Preview
from qlop.model.reading import Known
from qlop.ports import PveApi
from qlop.reporting.render import pveum

TIMEOUT_S = 3.0


async def with_warnings(preview: Preview, api: PveApi, own: str, of_daemon: str) -> Preview:
    """Return a preview with its warnings. ``api`` uses the token ``own``.

    ``of_daemon`` is empty if no daemon has named its token. The warning then is about the token that
    a daemon probably has, and says so. A token that only reads is not that of a daemon.
    """
    if not preview.needed_privileges:
        return preview
    version = await api_reads.ask(api, read_calls.version(), parse.parse_version, TIMEOUT_S)
    if not isinstance(version, Known):
        return preview
    tokens = [of_daemon] if of_daemon else _likely_tokens(own)
    for token in tokens:
        rights = await _rights(api, token if token != own else "", version.value)
        if rights is None or not (of_daemon or privileges.changes_guests(rights.by_path)):
            continue
        missing = [*edit_privileges.lacking(preview.needed_privileges, rights)]
        if not missing:
            break
        of_user = await _rights(api, _user_of(token), version.value) or rights
        found = _warnings(missing, token, rights, of_user, is_certain=bool(of_daemon))
        return replace(preview, findings=(*preview.findings, *found))
    return preview


def _user_of(token: str) -> str:
    return token.partition("!")[0]


def _likely_tokens(own: str) -> list[str]:
    """Return the token of ``qlop setup`` and that of the settings, the more likely one first."""
    is_of_qlop = _user_of(own) == _user_of(pveum.CALLER)
    return [*dict.fromkeys((own, pveum.CALLER) if is_of_qlop else (pveum.CALLER, own))]


async def _rights(api: PveApi, account: str, version: tuple[int, ...]) -> TokenRights | None:
    """Return the privileges of a user or token, by default those of the caller."""
    call = replace(read_calls.permissions(), params={"userid": account} if account else {})
    listed = await api_reads.ask(api, call, parse.parse_propagation, TIMEOUT_S)
    return TokenRights.of(listed.value, version) if isinstance(listed, Known) else None


def _warnings(
    missing: Sequence[NeededPrivilege],
    token: str,
    rights: TokenRights,
    of_user: TokenRights,
    *,
    is_certain: bool,
) -> Iterator[Finding]:
    """Yield one warning for each path, because one command sets all roles of a path."""
    for path in dict.fromkeys(need.grant.path for need in missing):
        needs = [need for need in missing if need.grant.path == path]
        grants = [*dict.fromkeys(need.grant for need in needs)]
        names = ", ".join(dict.fromkeys(name for grant in grants for name in grant.privileges))
        effect = "So" if is_certain else "If the daemon uses this token,"
        commands = pveum.adding_commands(
            grants,
            token,
            of_token=rights.by_path,
            of_user=of_user.by_path,
            before_9=rights.version < (9,),
        )
        dangers = (privileges.DANGERS.get(grant.feature) for grant in grants)
        yield Finding.warning(
            MISSING_PRIVILEGE,
            f"The token {token} lacks {names} on {path}. {effect} PVE will refuse {_uses(needs)}.",
            hint="\n".join(
                [*dict.fromkeys(filter(None, dangers)), "As root on any node:", *commands]
            ),
        )


def _uses(needs: Sequence[NeededPrivilege]) -> str:
    """Return ``startup of erp and lis; pool/hospital``."""
    guests: dict[str, dict[str, None]] = {}
    for need in needs:
        guests.setdefault(need.key, {})[need.subject] = None
    return names_text(
        [
            key if "" in names else f"{key} of {names_text([*names])}"
            for key, names in guests.items()
        ]
    )
