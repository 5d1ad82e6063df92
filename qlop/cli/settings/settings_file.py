"""Read the settings from a file, the environment and flags. Later sources win.

The file is YAML, and ``settings_yaml`` reads it. Every setting has a dotted path
(``api.token_id``), an environment variable (``QLOP_API_TOKEN_ID``) and a flag
(``--set api.token_id=…``). Secrets come from the environment, from a file of their own or from a
systemd credential, never from the settings file.
"""

import difflib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, cast

from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails

from qlop.adapters.secrets import secret_file
from qlop.adapters.secrets.secret_file import RotatingSecret
from qlop.adapters.settings.connections import (
    ApiSettings,
    DumpSettings,
    GuestSshSettings,
    NodeSshSettings,
    ProbeSshSettings,
    SshSettings,
)
from qlop.adapters.settings.git import FleetSettings, GitSettings, KeepSettings
from qlop.adapters.settings.high_availability import EtcdSettings, StandbySettings
from qlop.adapters.settings.reporting import (
    LogSettings,
    NotifySettings,
    UptimeKumaSettings,
    WebSettings,
)
from qlop.adapters.settings.settings import SecretSettings, Settings
from qlop.adapters.system import paths
from qlop.cli.settings import secrets, settings_yaml
from qlop.cli.settings.setting_text import ENVIRONMENT_PREFIX, REMOTE_VARIABLES, variable_of
from qlop.manifest.yaml.document import Document, invisible_cause, with_normal_spaces
from qlop.manifest.yaml.paths import put, value_at
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceFile
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import misspelled
from qlop.model.value_class import value_class

SIMILARITY_MIN = 0.85
"""A variable that is at least this similar to that of a setting is reported as a typo."""
_SECTIONS: Final[Mapping[str, type[BaseModel]]] = {
    "api": ApiSettings,
    "ssh": SshSettings,
    "node_ssh": NodeSshSettings,
    "probe_ssh": ProbeSshSettings,
    "guest_ssh": GuestSshSettings,
    "dumps": DumpSettings,
    "git": GitSettings,
    "keep": KeepSettings,
    "fleet": FleetSettings,
    "standby": StandbySettings,
    "etcd": EtcdSettings,
    "notify": NotifySettings,
    "secrets": SecretSettings,
    "web": WebSettings,
    "uptime_kuma": UptimeKumaSettings,
    "log": LogSettings,
}
LEAF_PATHS: Final = frozenset(
    {name for name in Settings.model_fields if name not in _SECTIONS}
    | {f"{section}.{name}" for section, model in _SECTIONS.items() for name in model.model_fields}
)
"""The dotted paths of all settings."""


class SettingsError(Exception):
    """The settings are invalid. ``findings`` has every error."""

    def __init__(self, *findings: Finding) -> None:
        super().__init__("; ".join(finding.message for finding in findings))
        self.findings = findings


@value_class
class LoadedSettings:
    """Valid settings, and warnings about them."""

    settings: Settings
    warnings: tuple[Finding, ...]


@dataclass(slots=True, kw_only=True)
class _Inputs:
    """The values from all sources so far, and the errors in them."""

    file: Path
    document: Document | None = None
    """The content of ``file``; None if it does not exist or is empty."""
    values: dict[str, Yaml] = field(default_factory=dict)
    sources: dict[str, str] = field(default_factory=dict)
    """The variable, flag or file that set a path. Paths from the settings file are not in it."""
    errors: list[Finding] = field(default_factory=list)
    warnings: list[Finding] = field(default_factory=list)

    def set(self, path: str, text: str | RotatingSecret, source: str) -> None:
        self.sources[path] = source
        put(self.values, tuple(path.split(".")), cast("Yaml", text))

    def value(self, path: str) -> Yaml:
        return value_at(self.values, tuple(path.split(".")))

    def refuse(self, code: str, message: str, path: str = "", hint: str = "") -> None:
        """Record an error, with the source of the value at ``path``."""
        origin = None
        if path in self.sources:
            message = f"{self.sources[path]}: {message}"
        elif self.document is not None:
            origin = self.document.key_origin(tuple(path.split(".")))
        self.errors.append(Finding.error(code, message, origin=origin, field=path, hint=hint))


def load(
    *, file: Path | None, environ: Mapping[str, str], overrides: Mapping[str, str]
) -> LoadedSettings:
    """Return the settings from ``file``, ``environ`` and ``overrides``.

    ``overrides`` maps dotted paths to text. Without ``file`` the default file is read, if it exists.

    Raises:
        SettingsError: with all errors, each with its file and line, or its variable.
    """
    path = file or paths.SETTINGS
    source = settings_yaml.read(path) if file is not None or path.exists() else None
    if isinstance(source, Finding):
        raise SettingsError(source)
    try:
        return _load(path, source, environ, overrides)
    except SettingsError as error:
        if source is None or not (normal := with_normal_spaces(source, error.findings)):
            raise
        others: tuple[Finding, ...] = ()
        try:
            _load(path, normal, environ, overrides)
        except SettingsError as again:
            others = again.findings
        if (cause := invisible_cause(source, error.findings, others)) is None:
            raise
        raise SettingsError(cause, *others) from None


def _load(
    file: Path, source: SourceFile | None, environ: Mapping[str, str], overrides: Mapping[str, str]
) -> LoadedSettings:
    inputs = _Inputs(file=file)
    if source is not None:
        _read_file(inputs, source)
        if inputs.document is None and inputs.errors:
            raise SettingsError(*inputs.errors)  # Missing settings are not the problem.
    for path in sorted(LEAF_PATHS):
        variable = variable_of(path)
        if variable in environ:
            inputs.set(path, environ[variable], f"environment variable {variable}")
    for path, text in overrides.items():
        if path in LEAF_PATHS:
            inputs.set(path, text, f"--set {path}")
        else:
            inputs.refuse("unknown-setting", f"--set {path}: unknown setting", hint=_like(path))
    warnings = (*inputs.warnings, *_read_secrets(inputs, environ), *_misspelt(environ))
    return LoadedSettings(settings=_validate(inputs), warnings=warnings)


def _misspelt(environ: Mapping[str, str]) -> Iterator[Finding]:
    """Yield a warning for each variable that looks like a misspelt setting. It has no effect."""
    known = {*map(variable_of, LEAF_PATHS), *REMOTE_VARIABLES}
    for name in sorted(environ):
        if not name.startswith(ENVIRONMENT_PREFIX) or name in known:
            continue
        close = difflib.get_close_matches(name, sorted(known), n=1, cutoff=SIMILARITY_MIN)
        if close:
            yield Finding.warning(
                "unknown-variable",
                f"environment variable {name} is not a setting, so it has no effect",
                hint=f"did you mean {close[0]}?",
            )


def _read_file(inputs: _Inputs, source: SourceFile) -> None:
    """Add the values and findings of the settings file."""
    found = settings_yaml.parse(source)
    inputs.document, inputs.values = found.document, found.values
    inputs.warnings += found.warnings
    # A finding may quote the value, so _read_secrets reports a secret in this file instead.
    names = {secret.path.rpartition(".")[2] for secret in secrets.SECRETS}
    for error in found.errors:
        is_secret = error.field.rpartition(".")[2] in names and error.code != "duplicate-key"
        hidden = replace(error, message="the value is not valid", hint="put it in quotes")
        inputs.errors.append(hidden if is_secret else error)


def _read_secrets(inputs: _Inputs, environ: Mapping[str, str]) -> list[Finding]:
    """Add the secrets from their files and systemd credentials, and return warnings."""
    warnings: list[Finding] = []
    credentials = environ.get("CREDENTIALS_DIRECTORY")
    for secret in secrets.SECRETS:
        if secret.path in inputs.sources:
            continue
        if inputs.value(secret.path) is not None:
            inputs.refuse(
                "secret-in-settings",
                f"{secret.path} is not allowed in this file, which others may read",
                secret.path,
                f"write the secret to a file with mode 0600, and set {secret.path}_file",
            )
            continue
        own_file = inputs.value(f"{secret.path}_file")
        file = None if own_file is None else secret.file(Path(str(own_file)))
        if file is None and (not secret.only_with or inputs.value(secret.only_with)):
            file = secrets.find_file(secret, inputs.file, credentials)
        if file is None:
            continue
        found = secret_file.read(file)
        if found.refusal:
            inputs.refuse("secret-unusable", found.refusal, f"{secret.path}_file", found.remedy)
        else:
            inputs.set(secret.path, RotatingSecret(found.text, file), str(file.path))
        warnings += found.warnings
    return warnings


def _validate(inputs: _Inputs) -> Settings:
    """Return the settings, or raise a SettingsError with all errors."""
    if "api" not in inputs.values and not inputs.errors and not inputs.file.exists():
        message = f"qlop is not connected to a cluster yet: {inputs.file} does not exist."
        hint = "Run `qlop setup`. To try qlop without a cluster: `qlop demo`"
        raise SettingsError(Finding.error("missing-setting", message, field="api", hint=hint))
    inputs.values.setdefault("api", {})  # Then each of its required settings is reported.
    try:
        settings = Settings.model_validate(inputs.values)
    except ValidationError as error:
        for invalid in error.errors():
            path = ".".join(str(part) for part in invalid["loc"] if not isinstance(part, int))
            if not {path, f"{path}_file"} & {known.field for known in inputs.errors}:
                _refuse_value(path, invalid, inputs)
    else:
        if not inputs.errors:
            return settings
    raise SettingsError(*inputs.errors)


def _refuse_value(path: str, error: ErrorDetails, inputs: _Inputs) -> None:
    match error["type"]:
        case "extra_forbidden":
            inputs.refuse("unknown-setting", f"unknown setting {path}", path, _like(path))
        case "missing":
            inputs.refuse("missing-setting", _missing(path, inputs.file), path)
        case _ if error["input"] is None:
            hint = "write the value, or remove the key"
            inputs.refuse("bad-setting", f"{path}: the value is missing", path, hint)
        case _:
            message = error["msg"].removeprefix("Value error, ")
            if error["type"] != "value_error":
                message = message.lower()
            inputs.refuse("bad-setting", f"{path}: {message}", path)


def _missing(path: str, file: Path) -> str:
    for secret in secrets.SECRETS:
        if secret.path == path:
            return (
                f"{path} is missing. Set {path}_file or {variable_of(path)}, or load"
                f" the systemd credential {secret.credential}"
            )
    return f"{path} is missing. Set it in {file}, or as {variable_of(path)}"


def _like(path: str) -> str:
    """Return a hint for an unknown setting."""
    known = sorted({*LEAF_PATHS, *_SECTIONS})
    close = misspelled(path, known) or [
        one for one in known if one.startswith(path) or one.endswith(f".{path}")
    ]
    return (
        f"did you mean {' or '.join(close)}?" if close else "docs/settings.md lists all settings"
    )
