"""Describe the settings and the commands, for the documentation, from what they are."""

from datetime import timedelta
from enum import Enum
from pathlib import Path
from typing import Final

from pydantic import BaseModel
from pydantic.fields import FieldInfo

from deb import command_help
from qlop.cli.settings.setting_text import variable_of
from qlop.cli.settings.settings_file import LEAF_PATHS
from qlop.model.units import format_span
from qlop.settings.connections import (
    ApiSettings,
    DumpSettings,
    GuestSshSettings,
    ProbeSshSettings,
    SshSettings,
)
from qlop.settings.git import FleetSettings, GitSettings
from qlop.settings.high_availability import EtcdSettings, StandbySettings
from qlop.settings.reporting import LogSettings, NotifySettings, UptimeKumaSettings, WebSettings
from qlop.settings.settings import SecretSettings, Settings
from qlop.settings.values import Address

_SECTIONS: Final[tuple[tuple[str, type[BaseModel]], ...]] = (
    ("api", ApiSettings),
    ("ssh", SshSettings),
    ("probe_ssh", ProbeSshSettings),
    ("guest_ssh", GuestSshSettings),
    ("dumps", DumpSettings),
    ("git", GitSettings),
    ("", Settings),
    ("notify", NotifySettings),
    ("secrets", SecretSettings),
    ("web", WebSettings),
    ("fleet", FleetSettings),
    ("standby", StandbySettings),
    ("etcd", EtcdSettings),
    ("uptime_kuma", UptimeKumaSettings),
    ("log", LogSettings),
)
_SETTINGS_HEAD = """# Settings

qlop reads settings from these places. A later one overrides an earlier one:

1. the file `/etc/qlop/qlop.yaml`, or the one in `--config FILE` or `QLOP_CONFIG`
2. environment variables
3. `--set SETTING=VALUE`

In the file, `api.timeout` is the key `timeout:` below `api:`. Durations look like `30s`, `15m` or
`1h30m`. Lists in a variable are separated by spaces or commas.

This page is generated: `scripts/reference`.

| Setting | Variable | Default | Meaning |
| --- | --- | --- | --- |
"""
_COMMANDS_HEAD = """# Commands

- `--json` writes one JSON value to standard output. Everything else goes to standard error.
- `plan`, `status`, `explain` and `history` ask the daemon. If no daemon is running, they read the
  cluster or the journal themselves.
- An error is one line. `--debug` adds the traceback.
- `qlop --version` shows the version.

| Exit code | Meaning |
| --- | --- |
| 0 | done; `plan`: nothing to do; `apply`: converged |
| 1 | error; `validate`: the manifests have errors |
| 2 | `plan`: there are changes; `docs --check`: a file is outdated |
| 3 | changes are held and need a decision (`apply`, `adopt`); some guests were left out (`import`) |
| 64 | wrong usage |
| 130 | interrupted |

This page is generated: `scripts/reference`.
"""


def settings_page() -> str:
    """Return the page of all settings."""
    rows = [
        _setting_row(f"{section}.{name}" if section else name, field)
        for section, model in _SECTIONS
        for name, field in model.model_fields.items()
        if (f"{section}.{name}" if section else name) in LEAF_PATHS
    ]
    return _SETTINGS_HEAD + "".join(rows)


def _setting_row(path: str, field: FieldInfo) -> str:
    text = " ".join((field.description or "").split())
    return f"| `{path}` | `{variable_of(path)}` | {_default_text(field)} | {text} |\n"


def _default_text(field: FieldInfo) -> str:
    if field.is_required():
        return "*required*"
    match field.default:
        case None | ():
            return ""
        case timedelta() as span:
            return f"`{format_span(span)}`"
        case Enum() as member:
            return f"`{member.value}`"
        case Address() as address:
            return f"`{address.authority}`"
        case Path() | str() | int() as plain:
            return f"`{plain}`"
        case _:
            return ""


def commands_page() -> str:
    """Return the page of all commands, their arguments and options."""
    parts = [_COMMANDS_HEAD]
    for command in command_help.all_commands()[1:]:
        parts.append(f"\n## {command.name}\n\n{command.text}\n")
        if rows := [f"| `{one.usage}` | {one.text} |\n" for one in command.parameters]:
            parts.append("\n| Parameter | Meaning |\n| --- | --- |\n" + "".join(rows))
    return "".join(parts)
