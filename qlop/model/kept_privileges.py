"""Find the roles that keep the privileges of a path when a new role is set on it.

In PVE, the roles of a user or token on a path replace those from above and those of its groups
(``roles`` in PVE/AccessControl.pm).
"""

import zlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from qlop.model.privileges import BEFORE_9, GRANTS, STANDARD, Grant, privileges_at


def with_kept(
    grants: Sequence[Grant], listed: Mapping[str, frozenset[str]], *, before_9: bool
) -> Iterator[Grant]:
    """Yield the grants for a user or token that has ``listed``, so that it loses nothing."""
    table = [_named(grant, before_9=before_9) for grant in GRANTS]
    for path in dict.fromkeys(grant.path for grant in grants):
        new = [_named(grant, before_9=before_9) for grant in grants if grant.path == path]
        had = privileges_at(path, listed)
        if path not in listed:
            had -= _names([one for one in table if not one.propagates])
        if not _names(new) <= had:
            yield from _kept(new, had, table) if _can_be_lost(new, had, listed, table) else ()
            yield from new


def _can_be_lost(
    new: Sequence[Grant],
    had: frozenset[str],
    listed: Mapping[str, frozenset[str]],
    table: Sequence[Grant],
) -> bool:
    """Return whether ``had`` may come from anything else than qlop's roles on this very path."""
    path, roles = new[0].path, {grant.role for grant in new}
    above = privileges_at(path.rpartition("/")[0] or "/", listed) if path != "/" else frozenset()
    own = _names([one for one in table if one.path == path or one.role in roles])
    return bool(had & above or had - own)


def _kept(new: Sequence[Grant], had: frozenset[str], table: Sequence[Grant]) -> Iterator[Grant]:
    """Yield roles with the privileges ``had``. qlop's wider roles come first, because they grow."""
    path, rest = new[0].path, had - _names(new)
    wider = [one for one in table if f"{path}/".startswith(f"{one.path.rstrip('/')}/")]
    for role in dict.fromkeys(one.role for one in wider):
        rows = [one for one in wider if one.role == role]
        rows = [one for one in rows if one.feature in STANDARD] or rows
        if _names(rows) <= had and (rows[0].propagates or rows[0].path == path):
            rest -= _names(rows)
            yield from (replace(one, path=path) for one in rows)
    for grant in new:
        if same := rest & _names([one for one in table if one.role == grant.role]):
            rest -= same
            yield replace(grant, privileges=tuple(sorted(same)))
    if rest:
        # Users and tokens with other privileges must not share this role.
        role = f"QlopKept-{zlib.crc32(' '.join(sorted(rest)).encode()):08x}"
        yield replace(new[0], role=role, privileges=tuple(sorted(rest)), propagates=True)


def _named(grant: Grant, *, before_9: bool) -> Grant:
    names = (BEFORE_9.get(name, name) if before_9 else name for name in grant.privileges)
    return replace(grant, privileges=tuple(names))


def _names(grants: Sequence[Grant]) -> frozenset[str]:
    return frozenset(name for grant in grants for name in grant.privileges)
