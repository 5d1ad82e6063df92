"""Check right before a backup that PVE will delete what the plan has predicted."""

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_archives import parse_archives
from qlop.adapters.pve.parsers.parse_backups import parse_defaults
from qlop.adapters.pve.reads import live_guest
from qlop.model.action import expect
from qlop.model.action.action import BackUpGuest
from qlop.model.archives import archives
from qlop.model.plan.plan import PlannedAction
from qlop.ports import PveApi


async def change(api: PveApi, planned: PlannedAction) -> str:
    """Return how the retention or the backups differ from the plan, empty if they do not.

    Raises:
        PortError: if they could not be read.
    """
    action = planned.action
    assert isinstance(action, BackUpGuest), "only a backup applies the retention of a storage"
    answer = await api.call(read_calls.backup_defaults(action.node, action.storage))
    defaults = live_guest.value_of(parse_defaults(answer))
    if defaults.keep.pve_text() != expect.STORAGE_KEEPS.read(planned):
        return f"the retention of storage {action.storage} has changed since it was last read"
    if not expect.PRUNES.is_in(planned):
        return ""

    answer = await api.call(read_calls.guest_backups(action.node, action.storage, action.vmid))
    listed = live_guest.value_of(
        parse_archives(answer, action.node, action.storage, verifies=False)
    )
    backups = [
        backup for backup in listed if backup.kind is action.kind and not backup.is_protected
    ]
    if archives.checksum_of(backups) != expect.PRUNES.read(planned):
        return f"the backups on storage {action.storage} have changed since they were last read"
    return ""
