"""Say which changes by hand weaken the protection of a guest. Only a person keeps these."""

from qlop.model.desired.change_policy import POOL, POWER
from qlop.model.guest.option import property_default
from qlop.model.history.by_hand import SIZE, HandChange
from qlop.model.ids import PoolId
from qlop.model.observed.job_coverage import jobs_in
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.rules.by_hand.values import Fields
from qlop.rules.reverts import fields

_SWITCHES = {
    "protection": "Protection was turned off.",
    "backup": "{} was taken out of the backups.",
    "replicate": "{} was taken out of the replication.",
    "firewall": "The firewall of {} was turned off.",
}


def of(observed: Observed, live: Fields, change: HandChange) -> str:
    """Return a sentence that says what a change weakens, empty if nothing."""
    name, have = change.field, live.have
    key, switch = fields.key_of(name), name.rpartition(".")[2]
    if name == POWER:
        return "A start or a stop is often meant only for a while."
    if change.is_disconnection:
        return f"Disconnect on {key} is often meant only for a while."
    if name == POOL:
        return _of_pool(observed, live, change)
    if switch in _SWITCHES and not fields.has_value(live.guest, have, name, "1"):
        return _SWITCHES[switch].format(key)
    if name in have.nics and have.nics[name].properties.get("firewall") != "1":
        is_filtered = any(one.properties.get("firewall") == "1" for one in live.want.nics)
        return f"{name} has no firewall, unlike another NIC." if is_filtered else ""
    return _of_disk(live, change)


def _of_disk(live: Fields, change: HandChange) -> str:
    name, slot = change.field, fields.key_of(change.field)
    wanted = next((one for one in live.want.disks if one.slot == slot), None)
    if wanted is None:
        return _of_new_disk(live, slot) if name == slot else ""
    if wanted.is_cd_drive:
        return ""
    disk = live.have.disks.get(slot)
    if disk is None or (name == slot and disk.is_cdrom):
        return f"The disk {slot} was removed."
    is_smaller = name.endswith(SIZE) and not change.has_grown
    return f"The disk {slot} was replaced by a smaller one." if is_smaller else ""


def _of_new_disk(live: Fields, slot: str) -> str:
    disk = live.have.disks.get(slot)
    if disk is None or disk.is_cdrom or disk.storage is None:  # PVE never saves a bind mount.
        return ""
    backup = disk.properties.get("backup", property_default(live.want.kind, slot, "backup"))
    return f"The new disk {slot} is in no backup." if backup == "0" else ""


def _of_pool(observed: Observed, live: Fields, change: HandChange) -> str:
    jobs, guest = jobs_in(observed), live.guest
    if not isinstance(jobs, Known):
        return "The backup jobs could not be read, and one may depend on the pool."
    before, after = (
        {job.id for job in jobs.value.selecting(guest.vmid, pool)}
        for pool in (PoolId(change.before), guest.pool)
    )
    left = ", ".join(sorted(before - after))
    return left and f"With its pool, the guest has left the backup job {left}."
