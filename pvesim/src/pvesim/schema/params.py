"""Check the parameters of a call against the schema, with PVE's error texts.

The order of the checks is that of ``PVE/JSONSchema.pm``: type, format, pattern, lengths,
enumeration, limits. Each invalid parameter has one error: the first one found.
"""

import re
from collections.abc import Mapping

from pvesim.messages import bad_parameters
from pvesim.outside import Json
from pvesim.schema import formats
from pvesim.schema.schema import Route, Spec

ARRAY_SEPARATOR = "\0"
"""Separates the elements of an array parameter after the check. Values can't contain it."""

_UNKNOWN = "property is not defined in schema and the schema does not allow additional properties"
_MISSING = "property is missing and it is not optional"


def checked(
    route: Route, raw: Mapping[str, Json], at: Mapping[str, str], *, is_9_2: bool = False
) -> dict[str, str]:
    """Return the parameters as texts, including the variables of the path.

    Raises:
        ApiError: 400 with an error for each invalid parameter.
    """
    errors: dict[str, str] = {}
    values: dict[str, Json] = dict(raw)
    values.update(at)
    params: dict[str, str] = {}
    for name, value in values.items():
        spec = route.spec(name)
        if spec is not None:
            params[name] = _checked(name, spec, value, errors)
            if spec.requires and spec.requires not in values:
                errors[spec.requires] = f"missing property required by '{name}'"
        elif not route.open:
            errors[name] = _UNKNOWN
    for name, spec in route.params.items():
        if not spec.optional and name not in values:
            errors[name] = _MISSING
    if (
        is_9_2
        and route.template.startswith("/cluster/ha/rules")
        and errors.get("type") == _MISSING
    ):
        # The type selects the schema of a rule. Without it, the options of all types are unknown.
        errors |= dict.fromkeys(values.keys() - {"rule", "delete", "digest"}, _UNKNOWN)
    if errors:
        raise bad_parameters(errors)
    return params


def _checked(name: str, spec: Spec, value: Json, errors: dict[str, str]) -> str:
    if value is None:
        return formats.UNDEFINED
    text = _as_text(spec, value)
    if text is None:
        perl_type = "HASH" if isinstance(value, dict) else "ARRAY"
        wanted = _PERL_TYPES.get(spec.type, "string")
        errors[name] = f"type check ('{wanted}') failed - got {perl_type}"
        return ""
    if complaint := check(name, spec, text):
        errors[name] = complaint
    return text


_PERL_TYPES = {"i": "integer", "n": "number", "b": "boolean", "s": "string"}


def _text(value: Json) -> str:
    if isinstance(value, bool):
        return "1" if value else "0"
    return str(value)


def _as_text(spec: Spec, value: Json) -> str | None:
    """Return a parameter as text. ``None``: it is an object or array that PVE does not accept."""
    if isinstance(value, list) and spec.type == "a":
        return ARRAY_SEPARATOR.join(map(_text, value))
    if isinstance(value, list) and spec.format.endswith("-list"):
        return ",".join(map(_text, value))
    return None if isinstance(value, dict | list) else _text(value)


def check(name: str, spec: Spec, value: str) -> str:
    """Return why ``value`` is invalid. Empty: it is valid."""
    if complaint := _check_type(spec, value):
        return complaint
    if spec.format:
        text = formats.complaint(spec.format, value, name, _check_key)
        if text:
            return f"invalid format - {text}"
    if spec.pattern is not None and re.fullmatch(spec.pattern, value) is None:
        return "value does not match the regex pattern"
    if spec.max_length is not None and len(value) > spec.max_length:
        return f"value may only be {spec.max_length} characters long"
    if spec.min_length is not None and len(value) < spec.min_length:
        return f"value must be at least {spec.min_length} characters long"
    if spec.enum and value not in spec.enum:
        listed = ", ".join(spec.enum)
        return f"value '{value}' does not have a value in the enumeration '{listed}'"
    return _check_limits(spec, value)


def _check_type(spec: Spec, value: str) -> str:
    match spec.type:
        case "i" if re.fullmatch(r"[+-]?\d+", value) is None:
            return f"type check ('integer') failed - got '{value}'"
        case "n" if re.fullmatch(r"[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?", value) is None:
            return f"type check ('number') failed - got '{value}'"
        case "b" if value not in {"0", "1"}:
            return f"type check ('boolean') failed - got '{value}'"
        case _:
            return ""


def _check_limits(spec: Spec, value: str) -> str:
    if spec.type not in {"i", "n"}:
        return ""
    number = float(value)
    if spec.maximum is not None and number > spec.maximum:
        return f"value must have a maximum value of {spec.maximum:.15g}"
    if spec.minimum is not None and number < spec.minimum:
        return f"value must have a minimum value of {spec.minimum:.15g}"
    return ""


_WORDS = {"on": "1", "yes": "1", "true": "1", "off": "0", "no": "0", "false": "0"}


def as_digit(value: str) -> str:
    """Return a boolean of a property string as ``1`` or ``0``. Other values stay."""
    return _WORDS.get(value.lower(), value)


def _check_key(name: str, spec: Spec, value: str) -> str:
    """Check one key of a property string. It may contain booleans such as ``on``."""
    if spec.type == "b":
        value = as_digit(value)
    return check(name, spec, value)
