"""Name the program of PVE for each kind of guest."""

from qlop.model.guest.guest import GuestKind


def program_of(kind: GuestKind) -> str:
    """Return ``qm`` or ``pct``."""
    return "qm" if kind is GuestKind.VM else "pct"
