"""Find the changes of a VM after which its installed system may not start.

PVE accepts another firmware or machine type for every VM, but few systems start with it.
"""

from dataclasses import replace

from qlop.model.action.action import ConfigureGuest, RebootGuest
from qlop.model.guest.guest import OptionValue
from qlop.model.guest.wording import Wording
from qlop.model.plan import change_text
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.reason import Reason

OPTIONS = frozenset({"machine", "bios"})


def machine_family(value: OptionValue | None) -> str:
    """Return the chipset in the option ``machine``. Its versions boot the same systems."""
    text = value if isinstance(value, str) else (value or {}).get("type", "")
    return "q35" if "q35" in text else "virt" if text.startswith("virt") else "i440fx"


def announced(step: ProposedAction) -> ProposedAction:
    """Return a write or a reboot with this risk in its reason, and with the way back."""
    if not isinstance(step.action, ConfigureGuest | RebootGuest):
        return step
    if OPTIONS.isdisjoint(change.field for change in (*step.changes, *step.shown)):
        return step
    risky = [one for _, one in change_text.of_step(step) if _is_risky(one)]
    if not risky:
        return step
    keys = " and ".join(one.key for one in risky)
    before = " and ".join(f"`{one.key}: {one.old}`" for one in risky)
    risk = f". The installed system may not start with another {keys}"
    way_back = (
        f"If it does not start, write {before} in the manifest, and approve that reboot. If the VM"
        " ignores two reboots, qlop asks whether to stop it by force."
    )
    return replace(step, reason=Reason(step.reason, risk), hints=(*step.hints, way_back))


def _is_risky(change: Wording) -> bool:
    if change.key == "machine":
        return machine_family(change.old) != machine_family(change.new)
    return change.key == "bios" and change.old != change.new
