"""Tell guests that may have users from templates and temporary guests."""

from qlop.model.guest.purpose import purpose_of
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def is_lasting(guest: ObservedGuest) -> bool:
    """Return whether a guest is no template, and none of qlop's temporary guests."""
    mark = guest.config.value.mark if isinstance(guest.config, Known) else None
    is_temporary = mark is not None and mark.vmid == guest.vmid and purpose_of(mark.service)
    return not (guest.template or is_temporary)
