"""Tell the updates of all guests from those that a service or a profile asks for."""

from qlop.manifest.inherit.merge import DEFAULTS_LABEL
from qlop.manifest.inherit.resolve import ValueOrigins


def is_in_round(origins: ValueOrigins) -> bool:
    """Return whether the window for the updates of a service is that of the defaults."""
    own = origins.entry.spec.get("osUpdates")
    if isinstance(own, dict) and "window" in own:
        return False
    inherited = origins.inherited.items()
    labels = {label for path, label in inherited if path.startswith("osUpdates.window")}
    return labels == {DEFAULTS_LABEL}
