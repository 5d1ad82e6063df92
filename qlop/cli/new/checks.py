"""Check a new service against the other manifests and the cluster."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.planner import live_check
from qlop.manifest.export.write_manifests import entries_of
from qlop.manifest.load import Loaded
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.messages.finding import Severity
from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.reporting.render.finding import findings_lines


def check_name(name: str, loaded: Loaded, observed: Observed) -> None:
    """Raise ``CommandError`` if a service or a guest has this name."""
    for message, remedy in _uses(name, loaded, observed):
        raise CommandError(f"{message}, so nothing was written.", f"Choose another name.{remedy}")


def _uses(name: str, loaded: Loaded, observed: Observed) -> Iterator[tuple[str, str]]:
    guests = loaded.desired.guests if loaded.desired is not None else {}
    for entry in entries_of(loaded):
        if entry.name == name and entry.kind in {"Service", "Vpn", "LoadBalancer"}:
            yield f"{entry.kind} {name} exists in {entry.document.value_origin(()).file}", ""
    for want in guests.values():
        if want.name == name:
            yield f"Service {want.service} has a guest {name}", ""
    for vmid, guest in sorted(observed.guests.items()):
        mark = guest.config.value.mark if isinstance(guest.config, Known) else None
        where = f"Guest {guest.name} ({vmid} on {guest.node})"
        if mark is not None and mark.service == name:
            yield f"{where} belongs to a service {name}", ""
        elif guest.name.lower().partition(".")[0] == name and not guest.template:
            remedy = f" To write a manifest for that guest: qlop import --vmid {vmid}"
            yield f"{where} has this name", remedy if mark is None else ""


def checked(
    name: str, text: str, loaded: Loaded, observed: Observed
) -> tuple[Desired, DesiredGuest]:
    """Return all manifests and the guest of the new one, whose ``text`` is among ``loaded``.

    Raises:
        CommandError: if the manifests have errors, or the cluster lacks something for the guest.
    """
    findings = [
        one for one in loaded.findings if one.severity is Severity.ERROR or one.service == name
    ]
    desired = loaded.desired
    own = (
        {key: one for key, one in desired.guests.items() if one.service == name} if desired else {}
    )
    if desired is not None:
        findings += live_check.check(replace(desired, guests=own), observed)
    if desired is None or any(one.severity is Severity.ERROR for one in findings):
        terminal.error_console().out(text, highlight=False)
        terminal.show_on_stderr(findings_lines(findings))
        raise CommandError("This manifest has errors, so nothing was written.", "qlop new --help")
    terminal.show_on_stderr(findings_lines(findings) if findings else ())
    return desired, next(iter(own.values()))
