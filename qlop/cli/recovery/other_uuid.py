"""Say before a restore that the VM will have another SMBIOS UUID."""

from collections.abc import Mapping

from qlop.cli import terminal
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.existence import last_seen
from qlop.guests.ownership.marks import config_of
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import VmId
from qlop.model.reading import Known
from qlop.text.line import Span, Tone, line

_UUID = "uuid:"
_LICENCES = "Windows, and other software whose licence depends on it, may need a new activation."


def show_for_swap(builder: PlanBuilder, want: DesiredGuest, returning: VmId | None) -> None:
    """Show the change by a swap, or by its undo, after which the guest ``returning`` is in use."""
    guest = builder.source.observed.guests.get(returning) if returning else None
    _show(builder, want, config_of(guest).hardware_id if guest else "")


def show_for_missing(builder: PlanBuilder, want: DesiredGuest, volume: str) -> None:
    """Show the change for a missing VM. It gets the UUID in its backup, which may be an older one."""
    content = builder.source.observed.backup_contents.get(volume)
    if isinstance(content, Known):
        _show(builder, want, content.value.config.hardware_id)


def show_for_many(hardware_ids: Mapping[str, str]) -> None:
    """Show the change for these guests, by name, in one sentence."""
    if names := [name for name, one in hardware_ids.items() if one.startswith(_UUID)]:
        text = f"{', '.join(names)} will have a new SMBIOS UUID. {_LICENCES}"
        terminal.show_on_stderr([line(Span(text, Tone.WARN))])


def _show(builder: PlanBuilder, want: DesiredGuest, new: str) -> None:
    guest = builder.ownership.owned.get(want.replica)
    gone = last_seen.vanished(builder).get(want.replica)
    old = config_of(guest).hardware_id if guest else gone.guest.hardware_id if gone else ""
    if old.startswith(_UUID) and old != new:
        which = f"the SMBIOS UUID {new.removeprefix(_UUID)}" if new else "a new SMBIOS UUID"
        text = f"{want.name} will have {which} instead of {old.removeprefix(_UUID)}. {_LICENCES}"
        terminal.show_on_stderr([line(Span(text, Tone.WARN))])
