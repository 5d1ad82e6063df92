"""Find the keys of a Windows VM that work only in Linux."""

from collections.abc import Iterator

from qlop.manifest.inherit.patch_round import is_in_round
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.yaml.positions import Path
from qlop.model.guest.option import is_windows
from qlop.model.messages.finding import Finding


def check_linux_only(origins: ValueOrigins, spec: ServiceSpec) -> Iterator[Finding]:
    """Yield a warning for each key. An error would refuse manifests that earlier releases accept."""
    if not is_windows(spec.os_type):
        return
    updates = spec.os_updates is not None and spec.os_updates.enabled is not False
    updates = updates and not is_in_round(origins)
    keys = {"files": spec.files, "provision": spec.provision, "osUpdates": updates}
    paths: list[Path] = [(key,) for key, value in keys.items() if value]
    paths += [
        ("health", position, "heal", "restartUnit")
        for position, check in enumerate(spec.health or ())
        if check.heal is not None and check.heal.restart_unit
    ]
    for path in paths:
        message = f"{path[-1]} works only in Linux, but osType {spec.os_type} is Windows"
        hint = f"remove {path[-1]}; if the guest runs Linux, write osType: l26"
        yield origins.warning(path, "wrong-kind", message, hint)
