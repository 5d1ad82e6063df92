"""Check ``provision`` and ``osUpdates``. No playbook is interpreted here."""

from collections.abc import Iterator, Mapping
from datetime import timedelta

from qlop.manifest.checks.maintenance_windows import check_window
from qlop.manifest.convert.software import files_of
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema import suggestions
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.features.software import OsUpdates, Provision
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.desired.manifest_files import MAX_FILE_BYTES, SourceFile
from qlop.model.finding import Finding
from qlop.model.masking import is_secret_name

AGENT_BYTES_MAX = 2 * 1024**2
"""The guest agent needs a request for every 30 KiB."""
CHECK_EVERY_MIN = timedelta(minutes=10)
"""No other change is made to a guest during a check."""

_AT: Path = ("provision",)
_LFS_POINTER = b"version https://git-lfs.github.com/spec/"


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
        elif file.content.startswith(_LFS_POINTER):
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
    origins: ValueOrigins, part: OsUpdates, cluster: ClusterSpec | None
) -> Iterator[Finding]:
    if part.window is None:
        hint = "write window: NAME, with a name from policy.windows of the Cluster"
        yield origins.error(("osUpdates",), "missing", "window is required", hint)
    else:
        yield from check_window(origins, part.window, ("osUpdates", "window"), cluster)
    if part.rollback == "auto" and part.snapshot is False:
        message, hint = "rollback: auto requires a snapshot", "remove one of them"
        yield origins.error(("osUpdates", "snapshot"), "contradiction", message, hint)
