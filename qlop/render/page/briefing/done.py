"""Say what qlop has done since some time, in one row for each guest or service."""

from collections.abc import Sequence
from datetime import datetime

from qlop.model.history.deed import Deed
from qlop.model.status import Status
from qlop.render import by_hand
from qlop.render.page.briefing.rows import Note, Row

DETAILS_SHOWN = 2
"""A guest that was changed more often shows only the last changes. Its history has all."""


def done_rows(status: Status, since: datetime) -> tuple[Row, ...]:
    """Return the rows, the newest first. Guests to which the same was done share a row."""
    undone = [*by_hand.undone(status, status.at)]
    by_service: dict[str, list[Deed]] = {}
    for deed in reversed(status.deeds or ()):
        if deed.at >= since:
            by_service.setdefault(deed.service or deed.subject, []).append(deed)
    shared: dict[tuple[str, tuple[str, ...]], list[str]] = {}
    for service, found in by_service.items():
        name = found[0].subject if len({one.subject for one in found}) == 1 else service
        ways_back = tuple({one.remedy: 0 for one in undone if one.guest.service == service})
        shared.setdefault((_text(found[::-1]), ways_back), []).append(name)
    rows = []
    for (text, ways_back), names in shared.items():
        command = f"`qlop history {names[0]}`" if len(names) == 1 else "`qlop history`"
        note = Note(
            topic="done", message=text, remedy=command, details=tuple(filter(None, ways_back))
        )
        rows.append(Row(names=tuple(sorted(names)), notes=(note,)))
    return tuple(rows)


def _text(deeds: Sequence[Deed]) -> str:
    """Return ``changed (memory 4GiB -> 8GiB); rebooted 2 times``."""
    kinds: dict[str, list[Deed]] = {}
    for deed in deeds:
        kinds.setdefault(deed.what, []).append(deed)
    everybody, parts = {one.subject for one in deeds}, []
    for what, found in kinds.items():
        guests = {one.subject for one in found}
        details = [*dict.fromkeys(one.detail for one in found if one.detail)]
        times = len(found) // len(guests)
        is_listed = times <= len(details) <= DETAILS_SHOWN
        who = f"{min(guests)} " if len(guests) == 1 else f"{len(guests)} guests "
        parts.append(
            who * (guests != everybody)
            + what
            + f" {times} times" * (times > 1 and not is_listed)
            + f" ({'; '.join(details[-DETAILS_SHOWN:])})" * bool(details)
        )
    return "; ".join(parts)
