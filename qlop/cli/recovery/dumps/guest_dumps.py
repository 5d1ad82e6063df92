"""The dumps that are newer than the backup, for the restore of one guest."""

import shlex
from datetime import datetime
from typing import Final

from qlop.cli import arguments, options
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.dumps import dump_tasks, verified_dumps
from qlop.cycle.controller.cycle import CycleResult
from qlop.features.dumps.plan import choose, ordered_dump
from qlop.model.features.dumps import whole_dumps
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedBackup
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.times.local_time import utc_text
from qlop.recovery import restore_orders
from qlop.reporting.render import site_restore

_WHY_NO_SWAP: Final = (
    "A newer dump may have the damage that the restore removes, so check the restored guest first."
)
_MAY_BE_LOADED: Final = "If an earlier restore has loaded the dump, do not load it again: users may have written since."


def chosen(
    seen: CycleResult,
    guest: GuestName,
    backup: ObservedBackup,
    given: OrderOptions,
    *,
    at: str | None,
    are_wanted: bool,
    is_swap: bool,
) -> Comeback:
    """Show the dumps that are newer than the backup, and return them as a site restore does.

    Raises:
        CommandError: if they ``are_wanted``, but can't be read, or the guest exists.
    """
    assert seen.inputs is not None, "the cluster was read"
    row = Comeback(name=guest, way=Way.RESTORE, taken_at=backup.taken_at)
    is_missing = restore_orders.is_missing(seen, guest)
    if are_wanted and all(one.guest != guest for one in seen.inputs.desired.dumps):
        raise CommandError(f"No DatabaseDump has the guest {guest}.", "go on without --dumps")
    own = (one for one in seen.inputs.desired.dumps if one.guest == guest)
    order = next(filter(None, (ordered_dump.pending(seen.inputs, one) for one in own)), None)
    if are_wanted and not is_missing and order is not None:
        raise CommandError(
            f"{guest} is restored, and order {order.id} still has to load its dump.",
            "After a failure, the daemon tries again by itself, so do not load the dump by hand."
            " `qlop dumps` shows how far it is.",
        )
    if not (is_missing or is_swap or are_wanted):
        return row
    settings = options.settings_of(given.config, given.overrides)
    socket = options.socket_of(given.config, given.overrides)
    dumps = verified_dumps.read(settings, socket, seen.inputs, are_needed=are_wanted, guest=guest)
    until = None if at is None else arguments.parse_time("--at", at)
    full = choose.added(row, dumps.get(guest, {}), until=until, are_wanted=True, given=None)
    whole = whole_dumps(one.name for one in full.dumps)
    later = [_later(guest, one.name, one.at) for one in full.dumps if one.name in whole]
    later += full.newer_rows
    if are_wanted and not is_missing:
        how = f"Run this command without --dumps. {_WHY_NO_SWAP}" if is_swap else ""
        how = how or (_MAY_BE_LOADED if later else "")
        raise CommandError(
            f"{guest} exists, and --dumps is only for a missing guest. Nothing was changed.",
            "\n".join(filter(None, [how, *later])) or "It has no newer dump than its backup.",
        )
    warnings = site_restore.dump_texts(full) if are_wanted else later
    for text in warnings:
        dump_tasks.warn(text)
    return full if are_wanted else row


def _later(guest: GuestName, dump: str, at: datetime) -> str:
    """Return how a person loads a dump by hand. The next dump will have the rows of the backup."""
    words = shlex.join([dump, "--into", guest, "--at", at.isoformat(), "--replace"])
    return (
        f"The dump {dump} from {utc_text(at)} is newer than the backup. To replace the databases"
        f" by it when {guest} runs: `qlop restore-dump {words}`."
    )
