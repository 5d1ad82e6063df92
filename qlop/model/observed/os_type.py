"""Say which operating system a guest has, according to PVE."""

from qlop.model.guest.guest import OptionValue
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known


def os_type_of(guest: ObservedGuest | None) -> OptionValue | None:
    """Return the option ``ostype``, None if it is not set or not known."""
    if guest is None or not isinstance(guest.config, Known):
        return None
    return guest.config.value.options.get("ostype")
