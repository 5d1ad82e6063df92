"""Follow the file with the health checks of unmanaged guests. After an error, the last valid one stays."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from qlop.model.desired.manifest_files import MAX_FILE_BYTES, SourceFile
from qlop.model.desired.state import Desired
from qlop.model.guest.checks_file import CHECKS_INVALID, ChecksEntry
from qlop.model.guest.health import NetworkCheck
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding, Origin, Severity
from qlop.model.observed.listed_checks import guests_of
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
        except (FileNotFoundError, NotADirectoryError):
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
        if len(observed.listed_checks) == len(self._entries):
            return
        guests = {entry: vmid for vmid, entry in guests_of(self._entries, observed.guests).items()}
        for entry in self._entries:
            vmid = guests.get(entry)
            if not entry.checks or vmid in observed.listed_checks:
                continue
            if vmid is None and entry.vmid in observed.guests:
                yield from _of_other_guest(entry, observed.guests[entry.vmid])
            elif vmid is not None:
                yield from _of_managed_guest(entry, vmid, desired, observed)


def _of_other_guest(entry: ChecksEntry, guest: ObservedGuest) -> Iterator[Finding]:
    if guest.lock or guest.template:
        return  # During a restore, its configuration is incomplete.
    warning = Finding.warning(
        WITHOUT_GUEST,
        f"The checks of {entry.name or 'the guest'} ({entry.vmid}) do not run, because"
        f" another guest has this VMID now: {guest.name}.",
        origin=entry.origin,
        hint=f"Remove the entry, or run `qlop discover {entry.vmid}` to replace it.",
    )
    yield replace(warning, subject=str(entry.vmid))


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
