"""Name the protections that the manifests declare, and that restored guests do not have yet."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from qlop.cycle.controller.cycle import CycleResult
from qlop.model.messages.finding import BACKUPS_LEFT_BEHIND
from qlop.model.subject import IN_GUEST_KINDS, SubjectKind, parse_subject
from qlop.model.verdict import held_in
from qlop.prediction.preview import problem_of

_NO_PROTECTION: Final = frozenset({SubjectKind.IMAGE, SubjectKind.TEMPLATE, *IN_GUEST_KINDS})
"""All other kinds are named, so a new kind is too."""


class Unprotected(NamedTuple):
    """Something that is not in place, and what a person can do."""

    subject: str
    message: str
    remedy: str


def unprotected(seen: CycleResult, *, has_daemon: bool) -> Iterator[Unprotected]:
    """Yield each object that does not match its manifest, and what only a daemon does."""
    if problem := problem_of(seen):
        yield Unprotected(
            "cluster", f"The protections are unknown: {problem}.", "Run `qlop plan`."
        )
        return
    status = seen.status
    follow = "The daemon continues. See `qlop status`." if has_daemon else "Run `qlop apply`."
    named = set[str]()
    for one in status.objects:
        subject, held = parse_subject(one.name), held_in(one.verdict)
        if one.is_ready or (subject is not None and subject.kind in _NO_PROTECTION):
            continue
        named.add(one.name)
        message = held.message if held is not None else "It is not applied yet."
        yield Unprotected(one.name, message, (held and held.remedy) or follow)
    for guest in status.survive:
        name = f"{SubjectKind.SURVIVE.value}/{guest.guest}"
        if not guest.is_ready and name not in named:
            message = f"Its state is {guest.state.value}. {guest.reason}".strip()
            yield Unprotected(name, message, guest.remedy or follow)
    for access in status.access:
        name = f"{SubjectKind.ACCESS.value}/{access.service}"
        if not access.is_enforced and name not in named:
            remedy = f"See `qlop access {access.service}`."
            yield Unprotected(name, "The firewall does not filter its connections yet.", remedy)
    left = (one for one in status.findings if one.code == BACKUPS_LEFT_BEHIND)
    yield from (Unprotected("backups", one.message, one.hint) for one in left)
    if not has_daemon:
        message = "No daemon runs, so qlop makes no backups or dumps, and heals nothing."
        yield Unprotected("qlop", message, "Run `systemctl enable --now qlop`.")
