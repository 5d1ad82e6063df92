"""Write the cells of a guest's row as text, each in a short and a long form."""

from datetime import datetime, timedelta
from typing import NamedTuple

from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.observed.usage import FULL_SHARE
from qlop.model.text.line import Tone, printable
from qlop.model.units import GIB, MIB, TIB
from qlop.reporting.render.guest_checks import CONDITION_WORDS
from qlop.reporting.render.status.guest_choice import power_word
from qlop.reporting.render.status.guest_rows import GuestRow
from qlop.reporting.render.status.situation import GuestState

UNKNOWN = "?"
NOTHING = "-"
AND_MORE = f"+{UNKNOWN}"

_STATE_TONES = {
    GuestState.DOWN: Tone.BAD,
    GuestState.ATTENTION: Tone.WARN,
    GuestState.UNKNOWN: Tone.WARN,
    GuestState.CHANGING: Tone.CHANGE,
    GuestState.STOPPED: Tone.DIM,
}
_AGE_UNITS = (("d", timedelta(days=1)), ("h", timedelta(hours=1)), ("m", timedelta(minutes=1)))


class Cell(NamedTuple):
    """The text of a cell. A narrow terminal gets the short form."""

    short: str
    long: str
    tone: Tone


def _cell(short: str, long: str = "", tone: Tone = Tone.PLAIN) -> Cell:
    return Cell(printable(short), printable(long or short), tone)


def _no_value(*, is_unknown: bool) -> Cell:
    return _cell(UNKNOWN if is_unknown else NOTHING, tone=Tone.DIM)


def cells_of(row: GuestRow, now: datetime) -> dict[str, Cell]:
    """Return the cells of a guest by column, from left to right."""
    no_load = _no_value(is_unknown=not row.is_off)
    no_place = _no_value(is_unknown=row.power is not None)
    no_disk = no_place  # A stopped guest still fills its disks.
    return {
        "name": _cell(row.label),
        "vmid": _cell(str(row.vmid)) if row.vmid else no_place,
        "node": _cell(row.node) if row.node else no_place,
        "state": _state(row),
        "cpu": no_load if row.cpu is None else _cell(f"{row.cpu:.0%}"),
        "memory": _memory(row) or no_load,
        "disk": _disk(row) or no_disk,
        "fullest": _fullest(row) or no_disk,
        "address": _address(row),
        "backup": _backup(row, now),
        "tags": _cell(",".join(row.tags)) if row.tags else _no_value(is_unknown=row.tags is None),
    }


def _state(row: GuestRow) -> Cell:
    """Return the state, and in the long form the power: a hung VM runs, and a crashed one is off."""
    power = power_word(row)
    word = row.state.value
    tone = _STATE_TONES.get(row.state, Tone.PLAIN)
    if row.is_silenced:
        return _cell(f"{word}, silenced", tone=tone)
    if row.power is Power.UNKNOWN:
        return _cell(word, tone=tone)
    is_sick = row.health is Condition.UNHEALTHY
    if row.state is GuestState.UNKNOWN and row.power is Power.RUNNING and not is_sick:
        return _cell(f"{power}{UNKNOWN}", f"{power}, {CONDITION_WORDS[Condition.UNKNOWN]}", tone)
    is_calm = row.state in {GuestState.RUNNING, GuestState.STOPPED}
    if row.power is Power.RUNNING and row.health is not None and (is_calm or is_sick):
        return _cell(word, f"{power}, {CONDITION_WORDS[row.health]}", tone)
    if is_calm or row.state is GuestState.UNKNOWN:
        return _cell(power, tone=tone)
    if row.power is Power.RUNNING and row.health is not None:
        return _cell(word, f"{power}, {CONDITION_WORDS[row.health]}, {word}", tone)
    return _cell(power if row.power is None else word, f"{power}, {word}", tone)


def _memory(row: GuestRow) -> Cell | None:
    if row.memory_share is None or row.memory_bytes is None:
        return None
    share = f"{row.memory_share:4.0%}"
    return _cell(share, f"{share} of {_size(row.memory_bytes)}")


def _disk(row: GuestRow) -> Cell | None:
    if row.disk_used_bytes is None:
        return None
    used = _size(row.disk_used_bytes)
    return _cell(f"{used}{AND_MORE}" if row.is_partly_measured else used)


def _fullest(row: GuestRow) -> Cell | None:
    if row.fullest is None:
        return None
    share = f"{row.fullest.used_share:4.0%}"
    tone = Tone.WARN if row.fullest.used_share >= FULL_SHARE else Tone.PLAIN
    long = f"{share} {row.fullest.mountpoint}"
    if row.is_partly_measured:
        return _cell(f"{share}{AND_MORE}", f"{long} {AND_MORE}", tone)
    return _cell(share, long, tone)


def _size(size_bytes: int) -> str:
    """Return a size as ``df -h`` does: ``1.5G``, ``120G``."""
    unit, factor = next(
        (pair for pair in (("T", TIB), ("G", GIB)) if size_bytes >= pair[1]), ("M", MIB)
    )
    number = size_bytes / factor
    return f"{number:.1f}{unit}" if round(number, 1) < 10 else f"{number:.0f}{unit}"


def _address(row: GuestRow) -> Cell:
    """Return the first address, and the number of the others: ``10.0.0.5 +1``."""
    if not row.addresses:
        return _no_value(is_unknown=row.addresses is None)
    first, *others = row.addresses
    text = first.address if first.is_current else f"({first.address})"
    more = f" +{len(others)}" if others else ""
    return _cell(text, f"{text}{more}", Tone.PLAIN if first.is_current else Tone.DIM)


def _backup(row: GuestRow, now: datetime) -> Cell:
    tone = row.backup_alert or Tone.PLAIN
    if row.backup_at is None:
        return _cell("none", tone=tone) if row.is_backup_known else _no_value(is_unknown=True)
    age = now - row.backup_at
    text = next((f"{age // span}{unit}" for unit, span in _AGE_UNITS if age >= span), "0m")
    if row.is_backup_known:
        return _cell(text, f"{text} ago", tone)
    return _cell(f"({text})", f"({text} ago)", tone)
