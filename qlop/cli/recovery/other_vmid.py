"""Show what refers to the VMID of a guest, before a command gives the guest another one."""

from collections.abc import Sequence

from qlop.cli import terminal
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.data.disk_data import DiskData
from qlop.guests.new_vmid import announce
from qlop.guests.new_vmid.references import References
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import VmId
from qlop.model.plan.plan import PlanInput
from qlop.text.line import Span, Tone, line


def show_for_new_guest(source: PlanInput, want: DesiredGuest) -> None:
    """Show the references of a missing guest that is given up."""
    builder = PlanBuilder(source)
    older = DiskData(builder, want).fallback()
    is_taken = want.vmid in source.observed.guests
    show(source, want, older.vmid if older else None if is_taken else want.vmid)


def show(source: PlanInput, want: DesiredGuest, new: VmId | None) -> None:
    """Show the references. ``source`` was read with ``references.QUESTIONS``."""
    builder = PlanBuilder(source)
    old = announce.last_vmid(builder, want)
    if old is not None and old != new:
        show_texts(want, old, References(builder, want, old, new).before())


def show_texts(want: DesiredGuest, old: VmId, texts: Sequence[str]) -> None:
    """Show the references to the VMID ``old``, if it has any."""
    if texts:
        title = line(
            Span(
                f"These refer to VMID {old}, and not to the next guest of {want.name}:", Tone.WARN
            )
        )
        terminal.show_on_stderr([title, *(line(f"  {text}") for text in texts)])
