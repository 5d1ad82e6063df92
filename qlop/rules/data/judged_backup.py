"""The one record of a backup, which the status, restores, retentions and removals all read.

Their limits differ, but not their facts. ``own_backups`` adds what the line of a guest says.
"""

from collections.abc import Collection, Mapping

from qlop.model.archives.archives import Archive, Verification, cluster_in, no_key_text
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import ClusterName, VmId
from qlop.model.observed.state import BackupContent, ObservedBackup, ObservedGuest, name_in
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.ownership.catalogue import NOT_READ, Owner

DAMAGED = "it failed its verification"
FUTURE = "its date is in the future, so its age is unknown"
OTHER_MAC = "it has another MAC address, so it may be of another container"
OF_ANOTHER_GUEST = "it is of another guest with the same VMID"


@value_class
class Judged[Backup: (Archive, ObservedBackup)]:
    """A backup with the VMID of a guest, and all that is known about it.

    ``refusal`` is why it is no backup of that guest. ``doubt`` is why this is not known.
    """

    backup: Backup
    vmid: VmId
    refusal: str = ""
    doubt: str = ""
    owner: Owner | None = None
    """None for a guest that is recognized by its hardware id, and not by an owner mark."""
    content: BackupContent | None = None
    """The guest in the backup, with its disks. None if the backup was not opened."""
    failed_test: str = ""
    """When and why it failed its restore test. A restore only warns: a check may have been wrong."""
    unverified_test: str = ""
    """When and why its copy did not pass a check that only reports, if no test has passed since."""

    @property
    def counts(self) -> bool:
        """Return whether the backup is known to be the guest's."""
        return not self.refusal and not self.doubt

    @property
    def damage(self) -> str:
        """Return why PVE can't restore the backup, empty if no reason is known."""
        backup = self.backup
        if backup.verification is Verification.FAILED:
            return DAMAGED
        if backup.verification is Verification.KEY_MISSING:
            return no_key_text(backup.storage, backup.key)
        if not isinstance(backup, Archive):
            return ""
        return "" if backup.is_usable else "it is empty"

    @property
    def is_restorable(self) -> bool:
        """Return whether a restore accepts the backup."""
        return self.counts and not self.damage

    @property
    def is_sound(self) -> bool:
        """Return whether neither its storage nor a restore test has found a fault."""
        return not self.damage and not self.failed_test


def record[Backup: (Archive, ObservedBackup)](
    facts: PlanFacts,
    vmid: VmId,
    backup: Backup,
    *,
    owner: Owner | None = None,
    refusal: str = "",
    doubt: str = "",
) -> Judged[Backup]:
    """Return the record of a backup. Give ``owner`` if it is at hand."""
    content = facts.inputs.observed.backup_contents.get(backup.volume)
    return Judged(
        backup=backup,
        vmid=vmid,
        refusal=refusal,
        doubt=doubt,
        owner=owner or facts.catalogue.owner(backup.volume, vmid, backup.notes),
        content=content.value if isinstance(content, Known) else None,
        failed_test=_failed_tests(facts).get(backup.volume, ""),
        unverified_test=_unverified_tests(facts).get(backup.volume, ""),
    )


@once_per_plan
def _unverified_tests(facts: PlanFacts) -> Mapping[str, str]:
    """Return the backups whose copy left a check open in the last test that asked it."""
    unverified: dict[str, str] = {}
    for tests in facts.inputs.history.restore_tests.values():
        for test in tests:
            if test.backup_works is not None:
                unverified.pop(test.backup, None)
            elif test.is_conclusive:
                unverified[test.backup] = f"at {utc_text(test.at)}: {test.message}"
    return unverified


@once_per_plan
def _failed_tests(facts: PlanFacts) -> Mapping[str, str]:
    """Return the backups whose copy did not work in the last test that had a result.

    A test that has a duration has only missed a time limit, so its backup works.
    """
    tests = (one for own in facts.inputs.history.restore_tests.values() for one in own)
    ended = sorted((one for one in tests if one.backup_works is not None), key=lambda one: one.at)
    return {
        volume: f"at {utc_text(last.at)}: {last.message}"
        for volume, last in {one.backup: one for one in ended}.items()
        if not last.backup_works and last.took is None
    }


def by_hardware(
    inputs: PlanInput, guest: ObservedGuest, clusters: Collection[ClusterName] = ()
) -> list[Judged[Archive]]:
    """Return the backups of a guest without a readable owner mark, the newest first.

    Until a backup is opened, the notes of one of ``clusters`` show that it is the guest's.
    """
    observed, found = inputs.observed, []
    if not observed.archives:
        return []
    deleted_at = observed.deleted_at(guest.vmid)
    for backup in observed.archives.everywhere(guest.vmid, guest.kind):
        read, refusal, doubt = observed.backup_contents.get(backup.volume), "", ""
        content = read.value if isinstance(read, Known) else None
        if inputs.is_future(backup.taken_at):
            refusal = FUTURE
        elif deleted_at is not None and backup.taken_at <= deleted_at:
            refusal = OF_ANOTHER_GUEST
        elif content is not None:
            refusal, doubt = _compared(inputs, guest, content)
        elif isinstance(read, Unknown):
            doubt = f"it can't be read: {read.reason}"
        elif cluster_in(backup.notes) not in clusters:
            doubt = NOT_READ
        found.append(
            Judged(backup=backup, vmid=guest.vmid, refusal=refusal, doubt=doubt, content=content)
        )
    return found[::-1]


def _compared(inputs: PlanInput, guest: ObservedGuest, content: BackupContent) -> tuple[str, str]:
    """Return the refusal and the doubt. An old VM may have no UUID, and only its name is left.

    The id of a container is its MAC address, which an edit of its network can change.
    """
    known = inputs.history.last_known.get(guest.vmid)
    have = guest.config.value if isinstance(guest.config, Known) else known
    if have is None:
        return "", "the configuration of the guest could not be read"
    is_same = content.config.hardware_id == have.hardware_id and (
        have.hardware_id or name_in(content.config.options) in {"", guest.name}
    )
    is_namesake = name_in(content.config.options) == guest.name
    if not is_same and is_namesake and guest.kind is GuestKind.CONTAINER:
        return "", OTHER_MAC
    return "" if is_same else OF_ANOTHER_GUEST, ""
