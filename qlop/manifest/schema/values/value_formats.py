"""Read values in the formats that people write: sizes, durations, percentages, addresses.

Every function takes a value from YAML. It returns the value for qlop, or raises an error that says
what is wrong and what to write.
"""

import math
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import timedelta
from decimal import Decimal
from functools import partial
from ipaddress import IPv4Interface, IPv6Interface, ip_address
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from pydantic_core import PydanticCustomError

from qlop.manifest.schema.values import pve_limits
from qlop.manifest.schema.values.placeholder import sample
from qlop.model.times import windows
from qlop.model.units import MIB, TEXT_MAX, format_size, parse_size, parse_span

SHARE_PATTERN = r"^\d{1,4}(\.\d+)?%$"
RANGE_PATTERN = r"^\d{3,9}-\d{3,9}$"
MAX_SPAN = timedelta(days=366)
MAX_SIZE = 2**53
"""8 PiB. A larger size is a typing error."""

_SIZE_LIKE = re.compile(r"(\d{1,18}(?:\.\d{1,18})?)\s*([KMGT])(i?B?)?", re.IGNORECASE)


def invalid_value(code: str, message: str, hint: str = "") -> PydanticCustomError:
    """Return the error to raise. The message and the hint are for people."""
    return PydanticCustomError(
        "qlop", "{message}", {"code": code, "message": message, "hint": hint}
    )


def _advice(values: Iterable[str], parse: Callable[[str], object], example: str) -> str:
    """Return a hint with those of ``values`` that ``parse`` accepts, or else with an example."""
    accepted = []
    for value in values:
        with suppress(ValueError):
            parse(value)
            accepted.append(value)
    return f"write {' or '.join(accepted)}" if accepted else f"write it like {example}"


def _in_whole_mib(number: str, unit: str) -> str:
    """Return a size as a person means it, rounded up if PVE could not store it."""
    mib = Decimal(number) * parse_size(f"1{unit}") / MIB
    return f"{number}{unit}" if mib == int(mib) else f"{math.ceil(mib)}MiB"


def _size_from(value: object, *, min_mib: int) -> int:
    """Return a size in bytes. It must be a whole number of MiB, and large enough."""
    advice = partial(_advice, parse=partial(_size_from, min_mib=min_mib), example="512MiB or 8GiB")
    if isinstance(value, int | float) and not isinstance(value, bool):
        units = ("MiB", "GiB") if _SIZE_LIKE.fullmatch(f"{value}M") else ()
        hint = advice(_in_whole_mib(str(value), unit) for unit in units)
        raise invalid_value("bare-number", f"the size {value} has no unit", hint)
    if not isinstance(value, str):
        raise invalid_value("wrong-type", "expected a size", "write it like 8GiB")
    like, found = _SIZE_LIKE.fullmatch(value.strip()), None
    with suppress(ValueError):
        found = parse_size(value)
    if found is None or found % MIB:
        meant = [_in_whole_mib(like[1], f"{like[2].upper()}iB")] if like else []
        has_clear_unit = found is not None or (like and "i" in (like[3] or "").lower())
        what = "a whole number of MiB" if has_clear_unit else "a valid size"
        hint = advice(one for one in meant if one != value)
        raise invalid_value("malformed", f"{value[:TEXT_MAX]!r} is not {what}", hint)
    if found > MAX_SIZE:
        raise invalid_value("too-large", f"{value!r} is too large")
    if found < min_mib * MIB:
        message = f"{format_size(found)} is less than {min_mib}MiB"
        raise invalid_value("too-small", message, f"write {min_mib}MiB or more")
    return found


size_or_zero = partial(_size_from, min_mib=0)
size = partial(_size_from, min_mib=1)
memory = partial(_size_from, min_mib=pve_limits.MEMORY_MIN_MIB)


def span(value: object) -> timedelta:
    """Return a duration. It must have a unit."""
    if isinstance(value, int | float) and not isinstance(value, bool):
        hint = _advice((f"{value}s", f"{value}m"), span, "90s")
        raise invalid_value("bare-number", f"the duration {value} has no unit", hint)
    if not isinstance(value, str):
        raise invalid_value("wrong-type", "expected a duration", "write it like 90s")
    try:
        found = parse_span(value)
    except ValueError:
        message = f"{value[:TEXT_MAX]!r} is not a valid duration"
        raise invalid_value("malformed", message, "write it like 30s, 15m, 1h30m or 2d") from None
    if found > MAX_SPAN:
        raise invalid_value("too-large", f"{value!r} is more than a year")
    return found


def seconds(value: object) -> timedelta:
    """Return a duration in whole seconds, because PVE accepts no fractions."""
    found = span(value)
    if found % timedelta(seconds=1):
        raise invalid_value("malformed", f"{value!r} is not a whole number of seconds")
    return found


def share(value: object, *, is_up_to_whole: bool = False) -> float:
    """Return a percentage as a number: ``10%`` is 0.1."""
    if isinstance(value, str) and re.fullmatch(SHARE_PATTERN, value):
        found = round(float(value[:-1]) / 100, 6)
        if is_up_to_whole and found > 1:
            raise invalid_value("too-large", f"{value} is more than 100%")
        return found
    meant = []
    if isinstance(value, int | float) and not isinstance(value, bool):
        is_factor = value <= 1 or (not is_up_to_whole and value < 10)
        meant = [f"{value * 100 if is_factor else value:g}%"]
    hint = _advice(meant, partial(share, is_up_to_whole=is_up_to_whole), "10%")
    raise invalid_value("malformed", "expected a percentage", hint)


share_up_to_whole = partial(share, is_up_to_whole=True)


def vmid_range(value: object) -> tuple[int, int]:
    """Return the first and the last VMID of a range like ``10000-10999``."""
    if not isinstance(value, str) or not re.fullmatch(RANGE_PATTERN, value):
        raise invalid_value("malformed", "expected a range of VMIDs", "write it like 10000-10999")
    first, last = (int(part) for part in value.split("-"))
    if not pve_limits.VMID_MIN <= first <= last <= pve_limits.VMID_MAX:
        message = (
            f"VMIDs are between {pve_limits.VMID_MIN} and {pve_limits.VMID_MAX},"
            " the lower one first"
        )
        raise invalid_value("malformed", message, "write it like 10000-10999")
    return first, last


def template(value: object) -> int | str:
    """Return the VMID or the name of a template."""
    if isinstance(value, str) and re.fullmatch(r"[1-9][0-9]{2,8}", value):
        return int(value)
    if isinstance(value, str) and re.fullmatch(pve_limits.DNS_NAME_PATTERN, value):
        return value
    if isinstance(value, int) and pve_limits.VMID_MIN <= value <= pve_limits.VMID_MAX:
        return value
    hint = (
        f"VMIDs are between {pve_limits.VMID_MIN} and {pve_limits.VMID_MAX}; names are DNS names"
    )
    raise invalid_value("malformed", "expected the VMID or the name of a template", hint)


def host(value: object) -> str:
    """Return an IP address without a prefix length."""
    text = str(value)
    try:
        ip_address(sample(text))
    except ValueError:
        raise invalid_value("malformed", f"{text!r} is not a valid IP address") from None
    return text


def mac(value: object) -> str:
    """Return a unicast MAC address in upper case, as in PVE."""
    text = str(value)
    if not re.fullmatch(pve_limits.MAC_PATTERN, sample(text)):
        hint = "write six pairs of hexadecimal digits, the second digit even: BC:24:11:00:00:01"
        raise invalid_value("malformed", f"{text!r} is not a valid unicast MAC address", hint)
    return text if "{" in text else text.upper()


def guest_name(value: object) -> str:
    """Return the name of a guest in PVE, which must be a DNS name."""
    text = str(value)
    if not isinstance(value, str) or not re.fullmatch(pve_limits.DNS_NAME_PATTERN, sample(text)):
        hint = "letters, digits, hyphens and dots, as in Web01.example.org"
        raise invalid_value("malformed", f"{text!r} is not a valid guest name", hint)
    return text


def snapshot(value: object) -> str:
    """Return the name of a snapshot, if PVE accepts it."""
    text = str(value)
    if not isinstance(value, str) or not re.fullmatch(pve_limits.SNAPSHOT_PATTERN, text):
        hint = "a letter, then 1 to 39 letters, digits, - or _"
        raise invalid_value("malformed", f"{text!r} is not a valid snapshot name", hint)
    if text in pve_limits.RESERVED_SNAPSHOTS:
        raise invalid_value("malformed", f"the name {text!r} is reserved by PVE")
    return text


def ssh_key(value: object) -> str:
    """Return a public SSH key on one line."""
    text = value.strip() if isinstance(value, str) else ""
    if "PRIVATE KEY" in text:
        raise invalid_value(
            "private-key", "this is a private key", "write the line of the .pub file"
        )
    if not re.fullmatch(pve_limits.SSH_KEY_PATTERN, text):
        hint = "write the line of a .pub file: ssh-ed25519 AAAA… comment"
        raise invalid_value("malformed", "not a valid public SSH key", hint)
    return text


def _time_zone(text: str) -> ZoneInfo:
    try:
        return ZoneInfo(text)
    except ZoneInfoNotFoundError, ValueError, OSError:
        raise ValueError(f"unknown time zone {text!r}") from None


def _text(value: object, *, parse: Callable[[str], object], hint: str) -> str:
    """Return ``value`` if it is text that ``parse`` accepts."""
    if not isinstance(value, str):
        raise invalid_value("wrong-type", "expected text", hint)
    try:
        parse(value)
    except ValueError as error:
        raise invalid_value("malformed", str(error), hint) from None
    return value


cron = partial(_text, parse=windows.parse_cron, hint="write it like 0 2 * * sat")
time_of_day = partial(_text, parse=windows.parse_time, hint='write it in quotes: "22:00"')
weekdays = partial(_text, parse=windows.parse_days, hint="write it like sat, mon-fri or tue#2")
day = partial(_text, parse=windows.parse_date, hint='write it like "2026-12-24"')
zone = partial(_text, parse=_time_zone, hint="write it like Asia/Jakarta or UTC")


def _address(
    value: object,
    *,
    words: tuple[str, ...],
    kind: type[IPv4Interface | IPv6Interface],
    example: str,
) -> str:
    """Return one of ``words``, or an IP address with its prefix length."""
    text = str(value)
    if text in words:
        return text
    trial = sample(text)
    hint = f"write {' or '.join(words)} or an address like {example}"
    try:
        kind(trial)
    except ValueError:
        raise invalid_value("malformed", f"{text!r} is not a valid address", hint) from None
    if "/" not in trial:
        length = example.partition("/")[2]
        raise invalid_value(
            "malformed", f"{text!r} has no prefix length", f"write {text}/{length}"
        )
    return text


address4 = partial(_address, words=("dhcp",), kind=IPv4Interface, example="10.0.20.11/24")
address6 = partial(_address, words=("auto", "dhcp"), kind=IPv6Interface, example="2001:db8::11/64")
