"""Convert ``provision`` and ``osUpdates`` to the model, with defaults."""

import json
import re
from collections.abc import Mapping
from hashlib import sha256

from qlop.manifest.convert import secrets
from qlop.manifest.schema import maintenance_windows
from qlop.manifest.schema.features.software import Provision
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.desired.manifest_files import (
    PROVISION_FOLDER,
    SourceFile,
    encoding_of,
    has_yaml_ending,
)
from qlop.model.features.software import DesiredProvision, DriftMode, OsUpdates
from qlop.model.windows import Window

_MANIFEST = re.compile(r"""^[{ ]*["']?apiVersion["']?:\s*["']?qlop/""", re.MULTILINE)


def is_for_guests(file: SourceFile) -> bool:
    """Return whether a file belongs to playbooks or scripts. Manifests stay manifests anywhere."""
    return file.path.startswith(PROVISION_FOLDER) and not (
        has_yaml_ending(file.path)
        and _MANIFEST.search(file.content.decode(encoding_of(file.content), "replace"))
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


def os_updates(spec: ServiceSpec, known: Mapping[str, Window], zone: str) -> OsUpdates | None:
    """Return the updates of a valid service. ``known`` are the windows of the cluster."""
    part = spec.os_updates
    if part is None or part.enabled is False or part.window is None:
        return None
    return OsUpdates(
        windows=maintenance_windows.chosen_windows([part.window], known, zone),
        takes_snapshot=part.snapshot is not False,
        rolls_back=part.rollback == "auto",
        may_reboot=part.reboot is not False,
    )
