"""Read the settings from a file, the environment and flags. Later sources win.

The file is YAML, and is read by the same rules as the manifests. Every setting has a dotted path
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

from qlop import paths
from qlop.cli.settings import secrets
from qlop.cli.settings.setting_text import ENVIRONMENT_PREFIX, variable_of
from qlop.manifest.yaml.document import Document, parse_file
from qlop.manifest.yaml.paths import put, value_at
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceFile
from qlop.model.finding import Finding, Severity
from qlop.secrets import secret_file
from qlop.secrets.secret_file import RotatingSecret
from qlop.settings.connections import (
    ApiSettings,
    DumpSettings,
    GuestSshSettings,
    NodeSshSettings,
    ProbeSshSettings,
    SshSettings,
)
from qlop.settings.git import FleetSettings, GitSettings
from qlop.settings.high_availability import EtcdSettings, StandbySettings
from qlop.settings.reporting import LogSettings, NotifySettings, UptimeKumaSettings, WebSettings
from qlop.settings.settings import SecretSettings, Settings

BYTES_MAX = 256 * 1024
"""A larger file is not a settings file."""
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


@dataclass(frozen=True, slots=True, kw_only=True)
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
        self.errors.append(
            Finding(
                severity=Severity.ERROR,
                code=code,
                message=message,
                origin=origin,
                field=path,
                hint=hint,
            )
        )


def load(
    *, file: Path | None, environ: Mapping[str, str], overrides: Mapping[str, str]
) -> LoadedSettings:
    """Return the settings from ``file``, ``environ`` and ``overrides``.

    ``overrides`` maps dotted paths to text. Without ``file`` the default file is read, if it exists.

    Raises:
        SettingsError: with all errors, each with its file and line, or its variable.
    """
    inputs = _Inputs(file=file or paths.SETTINGS)
    if file is not None or paths.SETTINGS.exists():
        _read_file(inputs)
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
    warnings = (*_read_secrets(inputs, environ), *_misspelt(environ))
    return LoadedSettings(settings=_validate(inputs), warnings=warnings)


def _misspelt(environ: Mapping[str, str]) -> Iterator[Finding]:
    """Yield a warning for each variable that looks like a misspelt setting. It has no effect."""
    known = {variable_of(path) for path in LEAF_PATHS}
    for name in sorted(environ):
        if not name.startswith(ENVIRONMENT_PREFIX) or name in known:
            continue
        close = difflib.get_close_matches(name, sorted(known), n=1, cutoff=SIMILARITY_MIN)
        if close:
            yield Finding(
                severity=Severity.WARNING,
                code="unknown-variable",
                message=f"environment variable {name} is not a setting, so it has no effect",
                hint=f"did you mean {close[0]}?",
            )


def _read_file(inputs: _Inputs) -> None:
    """Add the values and errors of the settings file."""
    try:
        with inputs.file.open("rb") as stream:
            content = stream.read(BYTES_MAX + 1)
    except OSError as error:
        message = f"{inputs.file}: the settings can't be read: {error.strerror}"
        inputs.refuse("settings-unreadable", message)
        return
    if len(content) > BYTES_MAX:
        message = f"{inputs.file}: the settings are larger than 256 KiB"
        inputs.refuse("settings-too-large", message)
        return
    parsed = parse_file(
        SourceFile(path=str(inputs.file), content=content, size_bytes=len(content))
    )
    secret_paths = {secret.path for secret in secrets.SECRETS}
    inputs.errors += [
        _reworded(finding)
        for finding in parsed.findings
        # A key without a value is an error in a manifest. Here it means the default.
        # A finding may quote the value, so _read_secrets reports a secret in this file instead.
        if finding.code != "empty-value" and finding.field not in secret_paths
    ]
    if parsed.documents:
        inputs.document = parsed.documents[-1]
        data = inputs.document.data
        inputs.values = {key: value for key, value in data.items() if value is not None}
    if len(parsed.documents) > 1:
        inputs.refuse("settings-shape", "the settings must be one document: remove the line ---")


def _reworded(finding: Finding) -> Finding:
    """Return a finding of the manifests' reader without words that only fit manifests."""
    match finding.code:
        case "not-a-mapping":
            message = "the settings must be a mapping, with `api:` and others"
            return replace(finding, message=message)
        case "merge-key":
            return replace(finding, hint="write the settings here instead")
        case "not-text":
            return replace(finding, hint="remove the character, or save the file as UTF-8")
        case _:
            return finding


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
    close = difflib.get_close_matches(path, sorted({*LEAF_PATHS, *_SECTIONS}), n=1)
    return f"did you mean {close[0]}?" if close else "docs/settings.md lists all settings"
