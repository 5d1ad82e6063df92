"""Explain which keys of a manifest can't work, because PVE says that the VM runs Windows.

The manifests are checked for their own ``osType``. But a clone inherits the type of its template,
and an adopted VM keeps the one that it has.
"""

from qlop.model.desired.state import CloneSource, DesiredGuest, DesiredService
from qlop.model.guest.option import is_windows
from qlop.model.observed.state import ObservedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.ownership.marks import config_of

_IF_LINUX = "If the guest runs Linux, write osType: l26."


def clone_hold(
    want: DesiredGuest, service: DesiredService, template: ObservedGuest
) -> Held | None:
    """Return the hold of a clone that would inherit Windows, and never finish its set-up."""
    os_type = config_of(template).options.get("ostype")
    if "ostype" in want.options or not is_windows(os_type):
        return None
    keys, remedies = [], []
    if isinstance(want.source, CloneSource) and want.source.user_data:
        keys.append("cloudInit.userData as text")
        remedies.append(
            "Use a snippet for userData: see docs/windows.md#what-works-only-in-linux."
        )
    if service.provision is not None:
        keys.append("provision")
        remedies.append("Remove provision from the manifest.")
    if service.files:
        keys.append("files")
        remedies.append("Remove files from the manifest.")
    if not keys:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Not created: template {template.name} has Windows (osType {os_type}). Only Linux"
        f" supports {' and '.join(keys)}.",
        remedy=" ".join([*remedies, _IF_LINUX]),
    )


def hold(key: str, guest: ObservedGuest, way_out: str = "") -> Held | None:
    """Return the hold of a key that needs Linux if a guest has Windows, else None."""
    os_type = config_of(guest).options.get("ostype")
    if not is_windows(os_type):
        return None
    way_out = way_out or f"Remove {key} from the manifest."
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"The VM has Windows (osType {os_type}). Only Linux supports {key}.",
        remedy=f"{way_out} {_IF_LINUX}",
    )
