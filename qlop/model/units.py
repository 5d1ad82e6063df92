"""Convert sizes, durations and numbers between manifests, PVE and Python."""

import re
from datetime import timedelta

KIB = 1024
MIB = 1024**2
GIB = 1024**3
TIB = 1024**4

TEXT_MAX = 64
"""Characters of a size or a duration."""
SPAN_MAX = timedelta(days=365_000)
"""With a longer duration, a date could be out of range."""

_SIZE = re.compile(r"(\d+(?:\.\d+)?)\s*(?ai:B|([KMGT])iB?)")
_SPAN_PART = re.compile(r"(\d+)\s*(ms|s|m|h|d)")
_SPAN = re.compile(rf"(?:\s*{_SPAN_PART.pattern})+\s*")
_SPAN_UNITS_MS = {"ms": 1, "s": 1000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}
_PVE_SIZE = re.compile(r"(\d+(?:\.\d+)?)([KMGT])?")
_PVE_UNITS = {"": 1, "K": KIB, "M": MIB, "G": GIB, "T": TIB}


def parse_size(text: str) -> int:
    """Return the number of bytes of a size like ``8GiB``, ``512 MiB`` or ``1.5TiB``.

    ``8Gi`` and ``8gib`` have only one meaning too.

    Raises:
        ValueError: if the size is not valid. ``8GB`` and ``8G`` are refused, because they have
            more than one meaning.
    """
    match = _matching(_SIZE, text.strip())
    if match is None:
        raise ValueError(
            f"{text[:TEXT_MAX]!r} is not a valid size; write a number and KiB, MiB, GiB or TiB (8GiB)"
        )
    size = float(match[1]) * _PVE_UNITS[(match[2] or "").upper()]
    if size != int(size):
        raise ValueError(f"{text!r} is not a whole number of bytes")
    return int(size)


def format_size(size_bytes: int) -> str:
    """Return ``size_bytes`` as a whole number of the largest possible unit: ``8GiB``."""
    for unit, factor in (("TiB", TIB), ("GiB", GIB), ("MiB", MIB), ("KiB", KIB)):
        if size_bytes and size_bytes % factor == 0:
            return f"{size_bytes // factor}{unit}"
    return f"{size_bytes}B"


def rounded_size(size_bytes: int) -> str:
    """Return ``size_bytes`` as PVE shows sizes: ``1.50 GiB``."""
    for unit, factor in (("TiB", TIB), ("GiB", GIB), ("MiB", MIB), ("KiB", KIB)):
        if size_bytes >= factor:
            return f"{size_bytes / factor:.2f} {unit}"
    return f"{size_bytes} B"


def parse_pve_size(text: str) -> int:
    """Return the number of bytes of a size in PVE's format: ``32G``, ``528K`` or ``4194304``.

    The format is that of ``PVE::JSONSchema::parse_size`` (pve-common).

    Raises:
        ValueError: if ``text`` does not have this format.
    """
    match = _matching(_PVE_SIZE, text)
    if match is None:
        raise ValueError(f"{text[:TEXT_MAX]!r} is not a size as PVE writes it")
    return int(float(match[1]) * _PVE_UNITS[match[2] or ""])


def parse_span(text: str) -> timedelta:
    """Return a duration like ``90s``, ``15m``, ``1h30m`` or ``2d`` as a timedelta.

    Raises:
        ValueError: if the duration is not valid.
    """
    if _matching(_SPAN, text) is None:
        raise ValueError(f"{text[:TEXT_MAX]!r} is not a valid duration; write 30s, 15m, 2h or 1d")
    total_ms = sum(int(number) * _SPAN_UNITS_MS[unit] for number, unit in _SPAN_PART.findall(text))
    if total_ms > SPAN_MAX.total_seconds() * 1000:
        raise ValueError(f"{text!r} is not a valid duration: it is more than 1000 years")
    return timedelta(milliseconds=total_ms)


def _matching(pattern: re.Pattern[str], text: str) -> re.Match[str] | None:
    return pattern.fullmatch(text) if len(text) <= TEXT_MAX else None


def format_span(span: timedelta) -> str:
    """Return a duration as text for ``parse_span``, in at most two units: ``1h30m``."""
    if span < timedelta():
        return f"-{format_span(-span)}"
    rest_ms = round(span.total_seconds() * 1000)
    parts: list[str] = []
    for unit in ("d", "h", "m", "s", "ms"):
        count, rest_ms = divmod(rest_ms, _SPAN_UNITS_MS[unit])
        if count:
            parts.append(f"{count}{unit}")
    return "".join(parts[:2]) or "0s"


def counted(number: int, noun: str) -> str:
    """Return the number with the noun in singular or plural: ``1 guest``, ``2 guests``."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"
