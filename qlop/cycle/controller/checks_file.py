"""Follow the file with the health checks of unmanaged guests. After an error, the last valid one stays."""

from collections.abc import Iterator
from dataclasses import replace
from operator import is_
from pathlib import Path

from qlop.cycle.observer.health.guests_to_check import is_managed
from qlop.model.desired.manifest_files import MAX_FILE_BYTES, SourceFile
from qlop.model.desired.state import Desired
from qlop.model.guest.checks_file import CHECKS_INVALID, ChecksEntry
from qlop.model.guest.guest import Power
from qlop.model.guest.health import NetworkCheck
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding, Origin, Severity
from qlop.model.observed.listed_checks import guests_of, networks_of
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known

WITHOUT_GUEST = "checks-without-guest"
NOT_IN_MANIFEST = "checks-not-in-manifest"


class ChecksFileWatch:
    """Reads the file again when it has changed."""

    def __init__(self, path: Path | None = None) -> None:
        self._path = path
        self._signature: tuple[int, ...] = ()
        self._entries: tuple[ChecksEntry, ...] = ()
        self._findings: tuple[Finding, ...] = ()
        self._judged: tuple[tuple[object, ...], tuple[Finding, ...]] | None = None

    def entries(self) -> tuple[ChecksEntry, ...]:
        """Return the entries. This is the same object until the file changes."""
        if self._path is None:
            return ()
        try:
            seen = self._path.stat()
            signature = seen.st_ino, seen.st_size, seen.st_mtime_ns, seen.st_ctime_ns
            if signature != self._signature:
                self._load(self._path, seen.st_size)
                self._signature = signature
        except FileNotFoundError, NotADirectoryError:
            self._signature, self._entries, self._findings = (), (), ()
        except OSError as error:
            hint = "Let the user of the daemon read it."
            self._findings = (self._invalid(f"it can't be read: {error.strerror}", hint, None),)
        return self._entries

    def _load(self, path: Path, size_bytes: int) -> None:
        from qlop.manifest.checks_file import load_checks  # noqa: PLC0415 - it is slow to import

        with path.open("rb") as stream:
            content = stream.read(MAX_FILE_BYTES + 1)
        loaded = load_checks(SourceFile(path=str(path), content=content, size_bytes=size_bytes))
        if loaded.entries is not None:
            self._entries, self._findings = loaded.entries, loaded.findings
            return
        errors = (found for found in loaded.findings if found.severity is Severity.ERROR)
        self._findings = tuple(self._invalid(one.message, one.hint, one.origin) for one in errors)

    def _invalid(self, why: str, hint: str, origin: Origin | None) -> Finding:
        effect = "The last valid checks go on" if self._entries else "None of its checks runs"
        return Finding.warning(
            CHECKS_INVALID,
            f"{why}. {effect}.",
            origin=origin or Origin(file=str(self._path)),
            hint=hint,
        )

    def findings(self, desired: Desired, observed: Observed) -> Iterator[Finding]:
        """Yield the errors of the file, and the entries whose checks no longer run."""
        yield from self._findings
        if not (observed.complete and self._entries):
            return
        judged = self._entries, desired, observed.guests
        if self._judged is None or not all(map(is_, judged, self._judged[0], strict=False)):
            self._judged = judged, tuple(_idle_entries(self._entries, desired, observed))
        yield from self._judged[1]


def _idle_entries(
    entries: tuple[ChecksEntry, ...], desired: Desired, observed: Observed
) -> Iterator[Finding]:
    listed = guests_of(entries, observed.guests)
    vmids = {entry.position: vmid for vmid, entry in listed.items()}
    unchecked = {
        guest.name: guest
        for guest in observed.guests.values()
        if guest.power is Power.RUNNING
        and guest.vmid not in listed
        and not is_managed(guest, desired)
    }
    for entry in entries:
        guest = observed.guests.get(vmids.get(entry.position, entry.vmid))
        is_own = entry.position in vmids
        if not entry.checks or (guest is not None and guest.lock):
            continue  # During a restore, a configuration is incomplete.
        if guest is not None and is_own and guest.vmid not in observed.listed_checks:
            yield from _of_managed_guest(entry, guest.vmid, desired, observed)
        elif guest is not None and not is_own and not guest.template:
            yield _of_other_guest(entry, guest)
        elif entry.name in unchecked and (guest is None or guest.power is Power.STOPPED):
            namesake = unchecked[entry.name]
            if guest is None or networks_of(namesake) == networks_of(guest):
                yield _of_namesake(entry, namesake)


def _of_other_guest(entry: ChecksEntry, guest: ObservedGuest) -> Finding:
    key = "id" if entry.hardware_id else "name"
    warning = Finding.warning(
        WITHOUT_GUEST,
        f"The checks of {entry.name or 'the guest'} ({entry.vmid}) do not run, because the `{key}`"
        f" in their entry is not that of guest {guest.name}, which has this VMID now.",
        origin=entry.origin,
        hint=f"Correct or remove the entry, or run `qlop discover {entry.vmid}` to replace it.",
    )
    return replace(warning, subject=str(entry.vmid))


def _of_namesake(entry: ChecksEntry, guest: ObservedGuest) -> Finding:
    warning = Finding.warning(
        WITHOUT_GUEST,
        f"Guest {guest.name} ({guest.vmid}) runs without checks. The entry with its name is for"
        f" guest {entry.vmid}, which does not run.",
        origin=entry.origin,
        hint=f"Run `qlop discover {guest.vmid}`, or write this VMID in the entry and remove its `id`.",
    )
    return replace(warning, subject=str(entry.vmid))


def _of_managed_guest(
    entry: ChecksEntry, vmid: VmId, desired: Desired, observed: Observed
) -> Iterator[Finding]:
    config = observed.guests[vmid].config
    mark = config.value.mark if isinstance(config, Known) else None
    service = desired.services.get(mark.service) if mark is not None else None
    if service is None or any(isinstance(check, NetworkCheck) for check in service.all_checks):
        return
    warning = Finding.warning(
        NOT_IN_MANIFEST,
        f"The checks of {service.name} no longer run, because qlop manages the guest now,"
        " and its manifest lacks them.",
        origin=entry.origin,
        hint=f"Run `qlop discover {service.name}` to add them, or remove the entry.",
    )
    yield replace(warning, service=service.name, subject=service.name)
