"""Convert and check ``provision`` and ``osUpdates``."""

import json
import re
from collections.abc import Iterator, Mapping
from datetime import timedelta
from hashlib import sha256

from qlop.manifest.checks.changes import check_window
from qlop.manifest.convert import secrets
from qlop.manifest.inherit.patch_round import is_in_round
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import maintenance_windows, suggestions
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.features.software import OsUpdates as OsUpdatesPart
from qlop.manifest.schema.features.software import Provision
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.manifest_files import (
    LFS_POINTER,
    MAX_FILE_BYTES,
    PROVISION_FOLDER,
    SourceFile,
    decoded,
    has_yaml_ending,
)
from qlop.model.features.software import DesiredProvision, DriftMode, OsUpdates
from qlop.model.messages.finding import Finding
from qlop.model.secrets.masking import is_secret_name
from qlop.model.times.windows import Window

# Convert ``provision`` and ``osUpdates`` to the model, with defaults.

_MANIFEST = re.compile(r"""^[{ ]*["']?apiVersion["']?:\s*["']?qlop/""", re.MULTILINE)


def is_for_guests(file: SourceFile) -> bool:
    """Return whether a file belongs to playbooks or scripts. Manifests stay manifests anywhere."""
    return file.path.startswith(PROVISION_FOLDER) and not (
        has_yaml_ending(file.path) and _MANIFEST.search(decoded(file.content, "replace")[0])
    )


def files_of(part: Provision, files: Mapping[str, SourceFile]) -> list[SourceFile]:
    """Return the files that the guests get, sorted by path."""
    programs = filter(None, (part.script, *(part.playbooks or ())))
    roots = (*(path.rpartition("/")[0] for path in programs), *(part.include or ()))
    prefixes = tuple(f"{root}/" for root in roots)
    return [files[path] for path in sorted(files) if f"{path}/".startswith(prefixes)]


def provision(
    spec: ServiceSpec, files: Mapping[str, SourceFile], secret_files: Mapping[str, bytes]
) -> DesiredProvision | None:
    """Return the playbooks or the script of a valid service, None if it has neither."""
    part, default = spec.provision, DesiredProvision(digest="")
    if part is None or not (part.script or part.playbooks):
        return None
    contents = {file.path: file.content for file in files_of(part, files)}
    variables = json.dumps(part.vars or {}, sort_keys=True)
    uses = sorted((part.secrets or {}).items())
    meaning = (
        part.script or part.playbooks,
        sorted(part.groups or ()),
        variables,
        [(name, secrets.placeholder(use, secret_files)) for name, use in uses],
        [(path, sha256(content).hexdigest()) for path, content in contents.items()],
    )
    return DesiredProvision(
        digest=sha256(json.dumps(meaning).encode()).hexdigest()[:16],
        playbooks=tuple(part.playbooks or ()),
        script=part.script or "",
        groups=tuple(part.groups or ()),
        files=contents,
        variables=variables,
        secrets=tuple((name, secrets.reference_of(use)) for name, use in uses),
        timeout=part.timeout or default.timeout,
        drift=DriftMode.IGNORE if part.script else DriftMode(part.drift or "report"),
        check_every=part.check_every or default.check_every,
        over_ssh=part.via == "ssh",
    )


def os_updates(
    origins: ValueOrigins, spec: ServiceSpec, known: Mapping[str, Window], zone: str
) -> OsUpdates | None:
    """Return the updates of a valid service. ``known`` are the windows of the cluster."""
    part = spec.os_updates
    if part is None or part.enabled is False or part.window is None:
        return None
    return OsUpdates(
        windows=maintenance_windows.chosen_windows([part.window], known, zone),
        takes_snapshot=part.snapshot is not False,
        rolls_back=part.rollback == "auto",
        may_reboot=part.reboot is not False,
        is_in_round=is_in_round(origins),
    )


# Check ``provision`` and ``osUpdates``. No playbook is interpreted here.

AGENT_BYTES_MAX = 2 * 1024**2
"""The guest agent needs a request for every 30 KiB."""
CHECK_EVERY_MIN = timedelta(minutes=10)
"""No other change is made to a guest during a check."""

_AT: Path = ("provision",)


def check_software(
    origins: ValueOrigins,
    spec: ServiceSpec,
    cluster: ClusterSpec | None,
    files: Mapping[str, SourceFile],
) -> Iterator[Finding]:
    """Yield the errors in ``provision`` and ``osUpdates``. ``files`` are those for guests."""
    part, updates = spec.provision, spec.os_updates
    over_ssh = spec.type == "container"
    if part is not None and (part.script or part.playbooks):
        over_ssh |= part.via == "ssh"
        yield from _check_keys(origins, spec, part)
        yield from _check_paths(origins, part, files)
        yield from _check_sizes(origins, files_of(part, files), over_ssh=over_ssh)
        yield from _check_variables(origins, part)
        yield from _check_connection(origins, spec, _AT, over_ssh=over_ssh)
    elif part is not None and part.playbooks is None:
        message = "provision has neither playbooks nor a script, so nothing runs"
        yield origins.warning(_AT, "no-effect", message, "if this is intended: playbooks: []")
    if updates is not None and updates.enabled is not False:
        yield from _check_updates(origins, updates, cluster)
        if not is_in_round(origins):
            yield from _check_connection(origins, spec, ("osUpdates",), over_ssh=over_ssh)


def _check_keys(origins: ValueOrigins, spec: ServiceSpec, part: Provision) -> Iterator[Finding]:
    if part.script and part.playbooks:
        message = "provision has both playbooks and a script"
        hint = "remove one of them; playbooks: [] removes inherited playbooks"
        yield origins.error((*_AT, "script"), "contradiction", message, hint)
    elif part.script and part.drift in {"report", "correct"}:
        message = "only playbooks can be checked for drift"
        yield origins.warning((*_AT, "drift"), "no-effect", message, "write drift: ignore")
    if part.check_every is not None and part.check_every < CHECK_EVERY_MIN:
        message = "the time between two checks is too short"
        yield origins.error((*_AT, "checkEvery"), "too-small", message, "write 10m or more")
    if spec.type == "container" and part.via == "agent":
        message = "a container has no guest agent"
        yield origins.error((*_AT, "via"), "wrong-kind", message, "write via: ssh")


def _check_paths(
    origins: ValueOrigins, part: Provision, files: Mapping[str, SourceFile]
) -> Iterator[Finding]:
    otherwise = "the path is relative to the directory of the manifests"
    programs: dict[Path, str] = {(*_AT, "script"): part.script} if part.script else {}
    programs |= {(*_AT, "playbooks", i): path for i, path in enumerate(part.playbooks or ())}
    for at, path in programs.items():
        if path not in files:
            hint = suggestions.did_you_mean(path, files, otherwise)
            yield origins.error(at, "missing", f"{path} was not found", hint)
        elif not files[path].size_bytes:
            yield origins.error(at, "malformed", f"{path} is empty")
        elif path == part.script and b"\r\n" in files[path].content:
            message = f"{path} has Windows line endings, which a shell can't read"
            yield origins.error(at, "malformed", message, "save it with LF line endings")
    for position, root in enumerate(part.include or ()):
        if not any(f"{path}/".startswith(f"{root}/") for path in files):
            message = f"{root} was not found"
            yield origins.error((*_AT, "include", position), "missing", message, otherwise)


def _check_sizes(
    origins: ValueOrigins, files: list[SourceFile], *, over_ssh: bool
) -> Iterator[Finding]:
    for file in files:
        if file.size_bytes > MAX_FILE_BYTES:
            message = f"{file.path} is larger than 1 MiB"
            yield origins.error(_AT, "too-large", message, "let the guest download it")
        elif file.content.startswith(LFS_POINTER):
            message = f"{file.path} is a pointer of Git LFS, and qlop does not fetch such files"
            hint = "commit the file without Git LFS, or let the guest download it"
            yield origins.error(_AT, "lfs-pointer", message, hint)
    if not over_ssh and sum(len(file.content) for file in files) > AGENT_BYTES_MAX:
        message = "the files are larger than 2 MiB, which is too much for the guest agent"
        yield origins.error(_AT, "too-large", message, "write via: ssh")


def _check_variables(origins: ValueOrigins, part: Provision) -> Iterator[Finding]:
    for name, value in (part.vars or {}).items():
        at = (*_AT, "vars", name)
        is_reference = isinstance(value, dict) and [*value] in (["secret"], ["localSecret"])
        is_text = isinstance(value, str) and value and "{{" not in value
        if name in (part.secrets or {}):
            message = f"{name} is both in vars and in secrets"
            yield origins.error(at, "duplicate", message, "remove one of them")
        elif is_reference or (is_text and is_secret_name(name)):
            hint = (
                f"run `qlop secret encrypt NAME`, and write secrets: {{{name}: {{secret: NAME}}}}"
            )
            message = f"{name} is a secret, so it is not allowed in vars"
            yield origins.error(at, "secret-in-manifest", message, hint)


def _check_connection(
    origins: ValueOrigins, spec: ServiceSpec, at: Path, *, over_ssh: bool
) -> Iterator[Finding]:
    if over_ssh:
        addresses = (one for nic in spec.networks or () for one in nic.address or ())
        if not any("/" in address for address in addresses):
            message = "qlop reaches this guest over SSH, which requires a fixed address"
            yield origins.error(at, "no-address", message, "write it in networks")
    if spec.agent is not None and spec.agent.enabled is False:
        message = f"{at[0]} uses the guest agent, which is disabled"
        yield origins.error(at, "contradiction", message, "write agent: true")


def _check_updates(
    origins: ValueOrigins, part: OsUpdatesPart, cluster: ClusterSpec | None
) -> Iterator[Finding]:
    if part.window is None:
        hint = "write window: NAME, with a name from policy.windows of the Cluster"
        yield origins.error(("osUpdates",), "missing", "window is required", hint)
    else:
        yield from check_window(origins, part.window, ("osUpdates", "window"), cluster)
    if part.rollback == "auto" and part.snapshot is False:
        message, hint = "rollback: auto requires a snapshot", "remove one of them"
        yield origins.error(("osUpdates", "snapshot"), "contradiction", message, hint)
