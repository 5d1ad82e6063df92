"""Convert guest options to one canonical form, and determine the impact of changing them.

PVE rewrites values: it sorts tags, converts MACs to upper case, removes defaults and reorders
property strings. Desired and observed options are both converted to the same form, so that this
never looks like drift. Options without a rule in ``option_table`` are kept as text and never
changed. An empty desired value means that the option or property must not be set.
"""

import math
import re
from functools import lru_cache
from ipaddress import ip_address, ip_interface
from urllib.parse import quote, unquote

from qlop.model.guest.guest import GuestKind, OptionValue, Properties
from qlop.model.guest.impact import Impact
from qlop.model.guest.option_rule import Form, OptionRule
from qlop.model.guest.option_table import GATEWAYS, RULES

_TRUE = frozenset({"1", "yes", "on", "true"})
_FALSE = frozenset({"0", "no", "off", "false"})
_LINE = re.compile(r"([^\s:=]+)\s*[:=]\s*(.*)")
_PINNED = re.compile(r"(pc-i440fx|pc-q35|pc|virt)-(\d.*)")


def base_of(key: str) -> str:
    """Return an option's name without its number (``net0`` → ``net``)."""
    return key.rstrip("0123456789")


@lru_cache(maxsize=1024)
def rule_for(kind: GuestKind, key: str) -> OptionRule | None:
    """Return the rule of an option, or None if qlop does not support the option."""
    rules = RULES[kind]
    exact = rules.get(key)
    if exact is not None:
        return exact
    numbered = rules.get(base_of(key))
    return numbered if numbered is not None and numbered.numbered else None


def canonical(kind: GuestKind, key: str, value: str | float) -> OptionValue:
    """Return ``value``, written by a person or by PVE, in canonical form."""
    rule = rule_for(kind, key)
    text = _plain(value)
    if rule is None:
        return text
    text = rule.aliases.get(text, text)
    match rule.form:
        case Form.BOOL:
            return canonical_bool(text)
        case Form.NUMBER:
            return _number(text, rule)
        case Form.TAGS:
            return ";".join(sorted(set(_words(text)), key=lambda tag: (tag.lower(), tag)))
        case Form.LIST | Form.SET:
            words = _words(text)
            text = ",".join(sorted(set(words))) if rule.form is Form.SET else " ".join(words)
            return rule.aliases.get(text, text)
        case Form.DESCRIPTION:
            return text.replace("\r\n", "\n").rstrip()
        case Form.PROPERTIES:
            return parse_properties(text, rule)
        case Form.URLENCODED:
            return unquote(text).strip()
        case Form.LINES | Form.TEXT:
            return _lines(text) if rule.form is Form.LINES else text.strip()


def render(kind: GuestKind, key: str, value: OptionValue) -> str:
    """Return a canonical value in the form that PVE's API accepts."""
    rule = rule_for(kind, key)
    if not isinstance(value, str):
        return render_properties(value, rule.default_key if rule else "")
    if rule is not None and rule.form is Form.URLENCODED:
        return quote(value, safe="")
    return value


def parse_properties(text: str, rule: OptionRule) -> Properties:
    """Return the properties of a property string, with canonical values."""
    found: dict[str, str] = {}
    for part in text.split(","):
        if not part.strip():
            continue
        key, separator, value = part.partition("=")
        if not separator:
            key, value = rule.default_key, part
        key, value = key.strip(), value.strip()
        key = rule.aliases.get(key, key)
        if key in rule.bool_keys:
            value = canonical_bool(value)
        elif key in rule.number_keys:
            value = canonical_number(value)
        found[key] = value
    return found


def render_properties(properties: Properties, default_key: str = "") -> str:
    """Return a property string: first the property without a key, then the others, sorted."""
    first = [properties[default_key]] if properties.get(default_key) else []
    rest = [
        f"{key}={value}"
        for key, value in sorted(properties.items())
        if value and key != default_key
    ]
    return ",".join([*first, *rest])


def is_met(kind: GuestKind, key: str, want: OptionValue, have: OptionValue | None) -> bool:
    """Return whether the current value of an option matches the desired one.

    In property strings only the desired properties count. Options and properties that are not
    set have PVE's default. A value that PVE has pinned to a version matches its family.
    """
    if want == have:
        return True
    rule = rule_for(kind, key)
    if have is None:
        if not (want if isinstance(want, str) else any(want.values())):
            return True
        if rule is not None and rule.is_device:
            return False
        have = rule.default if rule is not None else ""
    if rule is not None and rule.form is Form.TAGS:
        # PVE writes tags in lower case and sorted, unless the datacenter has another tag-style.
        return set(_words(str(want).lower())) == set(_words(str(have).lower()))
    if rule is not None and rule.form is Form.LINES:
        return _by_key(str(want)) == _by_key(str(have))
    if isinstance(want, str) or isinstance(have, str):
        return want == have or (not want and rule is not None and have == rule.default)
    return not _differing(rule, want, have)


def merged(kind: GuestKind, key: str, want: Properties, have: Properties) -> Properties:
    """Return the properties of an option after ``want`` is written over ``have``.

    Other properties stay, unless they are invalid together with the desired ones. A pinned
    version stays too.
    """
    rule = rule_for(kind, key)
    found = {name: value for name, value in {**have, **want}.items() if value}
    if rule is None or not found:
        return found
    start = rule.pinned.get(want.get(rule.default_key, ""))
    if start and (pinned := _PINNED.fullmatch(have.get(rule.default_key, ""))):
        is_same = _family(rule, pinned[0]) == want[rule.default_key]
        found[rule.default_key] = pinned[0] if is_same else f"{start}{pinned[2]}"
    kept = {*want}
    if base_of(key) == "net":  # PVE accepts any gateway here. It goes only with its address.
        kept |= {name for name, (other, _) in rule.requires.items() if other not in want}
    while invalid := [
        name for name in found if name not in kept and _is_invalid(rule, name, found, have)
    ]:
        del found[invalid[0]]
    return {name: rule.property_defaults[name] for name in rule.required} | found


def fixed_differences(kind: GuestKind, key: str, want: Properties, have: Properties) -> list[str]:
    """Return the properties of a volume that differ, and that only a new volume can get."""
    rule = rule_for(kind, key)
    if rule is None or not rule.fixed:
        return []
    return [name for name in _differing(rule, want, have) if name in rule.fixed]


def excluding(kind: GuestKind, key: str, properties: Properties) -> tuple[str, ...]:
    """Return two properties that PVE refuses together, or none."""
    rule = rule_for(kind, key)
    if rule is None:
        return ()
    for pair in rule.excludes:
        if _has_both(properties, pair):
            return pair
    return ()


def _has_both(properties: Properties, pair: tuple[str, str]) -> bool:
    for one in pair:
        name, _, value = one.partition("=")
        if not properties.get(name) or (value and value != properties[name]):
            return False
    return True


def _is_invalid(rule: OptionRule, name: str, after: Properties, before: Properties) -> bool:
    """Return whether a property does not fit the other properties of its option."""
    with_value = f"{name}={after[name]}"
    if any({name, with_value} & {*pair} and _has_both(after, pair) for pair in rule.excludes):
        return True
    required = rule.requires.get(name) or rule.requires.get(with_value)
    if required is None:
        return False
    other, pattern = required
    if not re.fullmatch(pattern, after.get(other, "")):
        return True
    return (
        name in GATEWAYS
        and _is_in_network(after[name], before.get(other, ""))
        and not _is_in_network(after[name], after[other])
    )


def _is_in_network(gateway: str, address: str) -> bool:
    try:
        return ip_address(gateway) in ip_interface(address).network
    except ValueError:
        return False


def _family(rule: OptionRule, value: str) -> str:
    """Return the value from which PVE has made a pinned one: ``q35`` for ``pc-q35-8.1``."""
    pinned = _PINNED.fullmatch(value) if rule.pinned else None
    if pinned is None:
        return value
    return next((name for name, start in rule.pinned.items() if start == f"{pinned[1]}-"), "pc")


def property_default(kind: GuestKind, key: str, name: str) -> str:
    """Return PVE's default for a property that is not set, or an empty text."""
    rule = rule_for(kind, key)
    return rule.property_defaults.get(name, "") if rule is not None else ""


def change_impact(
    kind: GuestKind, key: str, want: OptionValue, have: OptionValue | None
) -> Impact:
    """Return the impact of writing ``want`` over ``have`` on a *running* guest.

    In property strings, ``want`` has the desired properties; for disks and NICs those of
    ``Disk.properties`` and ``Nic.properties``. ``have`` is None if the option is not set.
    """
    rule = rule_for(kind, key)
    if rule is None:
        return Impact.REBOOT
    if isinstance(want, str):
        old = have if isinstance(have, str) else ""
        return _scalar_impact(key, rule, want, old)
    if have is None or isinstance(have, str):
        return rule.impact
    want = dict.fromkeys(have, "") | dict(merged(kind, key, want, have))
    costs = (_property_impact(rule, name, want, have) for name in _differing(rule, want, have))
    return max(costs, default=Impact.NONE)


def _property_impact(rule: OptionRule, name: str, want: Properties, have: Properties) -> Impact:
    if name in rule.isolating:
        return Impact.DISCONNECT if want[name] == "1" else Impact.HOT
    otherwise = (
        rule.impact if rule.default_property_impact is None else rule.default_property_impact
    )
    impact = rule.property_impacts.get(name, otherwise)
    is_disconnected = have.get("link_down") == "1"  # Nobody can use this NIC now.
    return Impact.HOT if impact is Impact.DISCONNECT and is_disconnected else impact


def _scalar_impact(key: str, rule: OptionRule, want: str, have: str) -> Impact:
    # Both from `vmconfig_hotplug_pending`: a balloon device can't be added or removed while the
    # guest runs, and memory and processor hotplug are set up when the guest starts.
    if key == "balloon" and (want == "0") is not (have == "0"):
        return Impact.REBOOT
    if key == "hotplug" and {"memory", "cpu"} & {*want.split(","), *have.split(",")}:
        return Impact.REBOOT
    return rule.impact


def _differing(rule: OptionRule | None, want: Properties, have: Properties) -> list[str]:
    defaults = rule.property_defaults if rule is not None else {}
    harmless = {} if rule is not None and rule.is_device else defaults
    return [
        name
        for name, value in want.items()
        if (value or name in have)
        and (current := have.get(name, defaults.get(name, ""))) != value
        and (value or harmless.get(name))
        != (_family(rule, current) if rule and value else current)
    ]


def canonical_bool(text: str) -> str:
    """Return ``1`` or ``0``. Text that is not a boolean is returned unchanged."""
    lowered = text.strip().lower()
    if lowered in _TRUE:
        return "1"
    if lowered in _FALSE:
        return "0"
    return text.strip()


def canonical_number(text: str) -> str:
    """Return a number without trailing zeros (``1.50`` → ``1.5``), other text unchanged."""
    try:
        number = float(text)
    except ValueError:
        return text.strip()
    if not math.isfinite(number):
        return text.strip()
    return f"{number:.6f}".rstrip("0").rstrip(".") if number else "0"


def _number(text: str, rule: OptionRule) -> str:
    """Return a number, without the default key, and not above ``max_value``."""
    number = canonical_number(text.removeprefix(f"{rule.default_key}="))
    if rule.max_value is not None and number.isdecimal() and int(number) > rule.max_value:
        return str(rule.max_value)
    return number


def _lines(text: str) -> str:
    return "\n".join(_LINE.sub(r"\1 = \2", line.strip()).rstrip() for line in text.split("\n"))


def _by_key(lines: str) -> list[str]:
    """Return lines sorted by key. The order matters within a key, and between allow and deny."""
    return sorted(lines.split("\n"), key=lambda line: re.split(r" |\.allow |\.deny ", line)[0])


def _plain(value: str | float) -> str:
    if isinstance(value, bool):
        return "1" if value else "0"
    return str(value)


def _words(text: str) -> list[str]:
    return text.replace(",", " ").replace(";", " ").split()


def is_windows(ostype: OptionValue | None) -> bool:
    """Return whether an OS type is Windows (``windows_version``, PVE/QemuServer/Helpers.pm)."""
    return isinstance(ostype, str) and ostype.startswith("w")
