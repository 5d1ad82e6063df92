"""Warn of the guests with backups that qlop could not restore or test, before it is needed."""

from collections.abc import Iterator

from qlop.features.restore_tests.plan import closed, restore_copy
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.proposal import on_guest
from qlop.guests.creation import restored_disks, root_restore
from qlop.guests.ownership.marks import config_of, mark_of
from qlop.model.action.action import RestoreGuest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import is_local_path
from qlop.model.observed.state import BackupContent, ObservedGuest


def warn_of_unrestorable(builder: PlanBuilder) -> None:
    """Add the warnings of all guests whose service has backups or a restore test."""
    desired = builder.source.desired
    tested = {service for test in desired.restore_tests for service in test.services}
    for replica, guest in builder.ownership.owned.items():
        want = builder.wanted.get(replica)
        if want is None or want.name not in builder.verdicts:
            continue
        is_tested = want.service in tested
        if is_tested or desired.services[want.service].backup is not None:
            of_tests = _test_warnings(builder, guest) if is_tested else ()
            for text in (*_warnings(builder, want, guest), *of_tests):
                builder.warn(want.name, text)


def _test_warnings(builder: PlanBuilder, guest: ObservedGuest) -> Iterator[str]:
    if keys := closed.for_root(config_of(guest)):
        yield (
            f"Restore tests of this guest end as not-verified: only root can remove"
            f" {', '.join(keys)} from a copy. Test its backups by hand."
        )
    network = builder.source.desired.cluster.test_network
    if network and (
        held := restore_copy.content_hold(builder.source.observed, network, guest.kind)
    ):
        yield f"Restore tests of this guest can't begin. {held.message} {held.remedy}"


def _warnings(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Iterator[str]:
    content = BackupContent(kind=guest.kind, config=config_of(guest))
    paths = restored_disks.node_paths(content)
    if why := root_restore.reasons(content, builder.capacity.token_rights):
        planned = restored_disks.layout(content, None)
        action = RestoreGuest(
            **on_guest(want.name, guest),
            volume="BACKUP",
            params=planned.mounts,
            storage=planned.storage,
        )
        command = root_restore.command(action, mark_of(guest), content, paths)
        unsaved = f" The data of {', '.join(paths)} is in no backup." if paths else ""
        yield (
            f"Only root can restore this guest: {'; '.join(why)}.{unsaved} If it is lost, `qlop"
            f" restore {want.name}` chooses the BACKUP for this command on {guest.node}: `{command}`"
        )
    for slot, disk in sorted(content.config.disks.items()):
        if is_local_path(disk) and not disk.is_cdrom and slot not in paths:
            yield (
                f"A restore writes the data of {slot} to a new volume, not to {disk.volume}. That"
                " needs space on a storage."
            )
