"""The commands that make and list backups."""

import functools
from datetime import timedelta
from pathlib import Path
from typing import Annotated

import typer

from qlop.cli import daemon_client, options, order_options, read_cluster, terminal
from qlop.cli.daemon_client import DaemonReply
from qlop.cli.order_options import OrderOptions
from qlop.cli.recovery import chosen_backup, follow_order
from qlop.cli.terminal import CommandError
from qlop.controller import guest_in_use, restore_orders
from qlop.controller.cycle import CycleResult
from qlop.controller.prediction.preview import problem_of
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode
from qlop.model.ids import StorageId
from qlop.model.orders import BackUp
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known

# ``qlop backup NAME``: make a backup now.

ORDERED_FOR = timedelta(days=1)
"""A backup that can't begin within this time needs a new order."""

Name = Annotated[str, typer.Argument(help="A guest, or a service for all its guests.")]
Storage = Annotated[
    str,
    typer.Option(
        "--storage",
        help="The storage for the backup. [default: `backup.storage` of the manifest]",
        show_default=False,
    ),
]


def backup(
    name: Name,
    *,
    storage: Storage = "",
    wait: follow_order.Wait = None,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Back up a guest now, for example before risky work.

    The guest keeps running, and no older backup is deleted.
    """
    seen = read_cluster.read_more(
        options.settings_of(given.config, given.overrides),
        _check,
        lambda _: Questions(archives=True),
    )
    _check(seen)
    orders = [
        BackUp(
            **order_options.head(given, default=ORDERED_FOR),
            service=want.service,
            index=want.index,
            name=want.name,
            storage=_storage(seen, want, StorageId(storage)),
            vmid=guest_in_use.existing(seen, want).vmid,
        )
        for want in chosen_backup.guests_in(seen, name)
    ]
    return follow_order.give(orders, given, wait=wait, as_json=as_json)


def _check(seen: CycleResult) -> None:
    if problem := problem_of(seen):
        raise CommandError(f"No backup can be made now: {problem}")


def _storage(seen: CycleResult, want: DesiredGuest, chosen: StorageId) -> StorageId:
    """Return the storage for the backup of a guest.

    Raises:
        CommandError: if there is none, or if it can't take this backup.
    """
    assert seen.source is not None, "the cluster was read"
    if restore_orders.is_missing(seen, want.name):
        raise CommandError(
            f"{want.name} is missing.", f"to list its backups: qlop backups {want.name}"
        )
    observed, policy = seen.source.observed, seen.source.desired.services[want.service].backup
    node = guest_in_use.existing(seen, want).node
    usable = sorted(
        one.storage
        for one in observed.storages.values()
        if one.node == node and one.active and "backup" in one.content
    )
    remedy = f"choose one with --storage: {', '.join(usable) or 'none takes backups'}"
    storage = chosen or (policy.storage if policy is not None else None)
    if storage is None:
        raise CommandError(f"The manifest of {want.name} has no storage for backups.", remedy)
    if storage not in usable:
        raise CommandError(f"Storage {storage} does not take backups on {node} now.", remedy)
    if policy is not None and policy.encrypted:
        encrypting = observed.archives.encrypting if observed.archives is not None else None
        if not isinstance(encrypting, Known) or storage not in encrypting.value:
            raise CommandError(
                f"Backups of {want.name} must be encrypted. Storage {storage} is not known to do so.",
                "choose a Proxmox Backup Server with an encryption key",
            )
    if policy is not None and policy.mode is not BackupMode.SNAPSHOT:
        terminal.show_note(f"This backup uses mode snapshot, so {want.name} keeps running.")
    return storage


# ``qlop backups [NAME]``: the newest backup of every guest, or all backups of one.

ListedName = Annotated[
    str | None,
    typer.Argument(help="List all backups of this guest or service.", show_default=False),
]


def backups(
    name: ListedName = None,
    *,
    fresh: options.Fresh = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Show the newest backup of every guest, its size, and disks that are in no backup.

    With a name, list all backups of this guest, also if it is missing or was replaced.
    """
    if name is not None:
        return _list(name, config, overrides, as_json=as_json)
    reply, code = None, 0
    if not fresh:
        reply = daemon_client.ask(options.socket_of(config, overrides), "backups")
    if reply is None:
        reply, code = _backups_now(config, overrides)
        if not (fresh or as_json):
            terminal.show_note("no daemon answers, so the cluster was read now")
    daemon_client.show(reply, as_json=as_json)
    return code


def _list(name: str, config: Path | None, overrides: list[str] | None, *, as_json: bool) -> int:
    """Read and show all backups of a guest or service. The exit code is 1 if some may be missing."""
    from qlop.cli import read_cluster
    from qlop.cli.recovery import chosen_backup
    from qlop.controller.cycle import CycleResult
    from qlop.controller.prediction.preview import problem_of
    from qlop.features.backups.run import backup_list
    from qlop.features.backups.show.backups import list_lines
    from qlop.model.desired.state import DesiredGuest
    from qlop.model.plan.plan import Plan, PlanInput
    from qlop.model.plan.questions import Questions
    from qlop.text.json_value import json_value

    guests: list[DesiredGuest] = []

    def planned(seen: CycleResult) -> tuple[PlanInput, Plan]:
        if seen.source is None or seen.plan is None or not seen.source.observed.nodes:
            raise terminal.CommandError(problem_of(seen))
        guests[:] = guests or chosen_backup.guests_in(seen, name)
        return seen.source, seen.plan

    def check(seen: CycleResult) -> None:
        planned(seen)

    def ask(seen: CycleResult) -> Questions:
        asked = (backup_list.questions(*planned(seen), want) for want in guests)
        return functools.reduce(Questions.joined, asked)

    seen = read_cluster.read_more(options.settings_of(config, overrides), check, ask)
    found = [backup_list.backups_of(*planned(seen), want) for want in guests]
    if as_json:
        terminal.show_json(json_value(found))
    else:
        now = seen.status.at + seen.status.cluster_ahead
        terminal.show(shown for one in found for shown in list_lines(one, now=now))
    if problem := problem_of(seen):
        terminal.show_note(f"The list may be incomplete: {problem}")
    return options.ERROR if problem or any(one.unread or one.unreadable for one in found) else 0


def _backups_now(config: Path | None, overrides: list[str] | None) -> tuple[DaemonReply, int]:
    """Read the cluster, and return the backups and the exit code."""
    from qlop.cli import read_cluster
    from qlop.controller.prediction.preview import problem_of
    from qlop.features.backups.show.backups import backup_document, backup_lines

    result, _ = read_cluster.read(options.settings_of(config, overrides))
    lines = tuple(backup_lines(result.status, now=result.status.at))
    reply = DaemonReply(document=backup_document(result.status), lines=lines)
    return reply, options.ERROR if problem_of(result) else 0
