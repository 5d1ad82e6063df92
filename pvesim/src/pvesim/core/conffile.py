"""Write and read guest configuration files as they are under ``/etc/pve``.

The exact text matters: its SHA-1 is the ``digest``.
"""

import re
from collections.abc import Mapping
from urllib.parse import quote, unquote

_SAFE = "".join(chr(code) for code in range(0x20, 0x7F) if chr(code) not in "%:")
"""Characters that PVE does not escape in a description: printable ASCII except ``%`` and ``:``
(``PVE/Tools.pm``, ``encode_text``)."""

_VARIABLE = "lxc.environment.runtime"
"""The file has one such line for each variable of the option ``env``."""


def render(
    config: Mapping[str, str],
    pending: Mapping[str, str],
    deletes: Mapping[str, bool],
    snapshots: Mapping[str, Mapping[str, str]],
    *,
    pending_header: str,
) -> str:
    """Return the whole file: the current section, pending changes, snapshots."""
    parts = [_section(config)]
    if pending or deletes:
        body = _section(pending)
        if deletes:
            names = ",".join(f"!{name}" if deletes[name] else name for name in sorted(deletes))
            body = f"delete: {names}\n" + body
        parts.append(f"[{pending_header}]\n{body}")
    parts.extend(f"[{name}]\n{_section(snapshots[name])}" for name in sorted(snapshots))
    return "\n".join(parts)


def _section(config: Mapping[str, str]) -> str:
    lines = []
    if description := config.get("description"):
        lines = ["#" + encode(line) for line in description.rstrip("\n").split("\n")]
    raw = [key for key in config if key.startswith("lxc.")]  # They keep their order.
    lines += [
        f"{key}: {config[key]}" for key in sorted(config.keys() - {"description", "env", *raw})
    ]
    lines += [f"{_VARIABLE}: {one}" for one in config.get("env", "").split("\0") if one]
    lines += [f"{key}: {value}" for key in raw for value in config[key].split("\n")]
    return "".join(f"{line}\n" for line in lines)


def encode(text: str) -> str:
    """Return ``text`` escaped as in a description line."""
    return quote(text, safe=_SAFE)


_HEADER = re.compile(r"^\[([\w:.+-]+)\]\s*$")
_OPTION = re.compile(r"(lxc\.[\w.-]+(?=\s*[:=])|[a-z][\w-]*(?=:))\s*[:=](.*)")


def parse(
    text: str,
) -> tuple[dict[str, str], dict[str, str], dict[str, bool], dict[str, dict[str, str]]]:
    """Return current section, pending changes, pending removals and snapshots of a file.

    The values of a repeated ``lxc.*`` key are the lines of one value.
    """
    config: dict[str, str] = {}
    pending: dict[str, str] = {}
    deletes: dict[str, bool] = {}
    snapshots: dict[str, dict[str, str]] = {}
    section = config
    for line in text.split("\n"):
        if header := _HEADER.match(line):
            name = header[1]
            is_pending = name.lower() in {"pending", "pve:pending"}
            section = pending if is_pending else snapshots.setdefault(name, {})
        elif line.startswith("#"):
            section["description"] = section.get("description", "") + unquote(line[1:]) + "\n"
        elif found := _OPTION.match(line):
            key, value = found[1], found[2].strip(" \t\r")
            if section is pending and key == "delete":
                deletes.update(
                    {name.lstrip("!"): name.startswith("!") for name in value.split(",")}
                )
            elif key == "description":
                section[key] = section.get(key, "") + unquote(value)
            elif key == _VARIABLE:
                section["env"] = f"{section['env']}\0{value}" if "env" in section else value
            elif key.startswith("lxc.") and key in section:
                section[key] += f"\n{value}"
            else:
                section[key] = value
    return config, pending, deletes, snapshots
