"""Check that notifications and the audit trail can reach their readers."""

import asyncio
import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.model.messages.check_result import CheckResult, failure, passed, skipped, warning
from qlop.reporting.audit_trail import writer
from qlop.reporting.notify import destination

# Check the destinations of notifications. Nothing is sent.


async def check_notifications(settings: Settings) -> list[CheckResult]:
    """Return whether each URL is valid."""
    found = destination.destinations(settings.notify)
    if not found:
        return [
            skipped(
                "No notifications are set up. They are optional: docs/monitoring.md#notifications"
            )
        ]
    errors = await asyncio.gather(*map(destination.check, found))
    return [
        failure(f"Notifications to {one.name} can't be sent: {error}.")
        if error
        else passed(f"The URL for notifications to {one.name} is valid.")
        for one, error in zip(found, errors, strict=True)
    ]


def check_outside_monitor(settings: Settings) -> CheckResult:
    """Return whether a monitor gets pushes. qlop can't know of one that asks it instead."""
    if settings.uptime_kuma.alive_url is not None:
        return passed("An outside monitor is set up: the daemon pushes to Uptime Kuma.")
    if settings.uptime_kuma.url is not None:
        return warning(
            "While a guest or a node is down, Uptime Kuma does not report that qlop has stopped.",
            "Add a second monitor for qlop itself: docs/monitoring.md#uptime-kuma",
        )
    return skipped(
        "No outside monitor is set up in qlop. Without one, nobody is told while qlop is off.",
        "Add one, unless a monitor already asks /cluster-ok: docs/monitoring.md#uptime-kuma",
    )


# Check that the audit trail reaches the system's journal, and whether rsyslog copies it.

RSYSLOG = Path("/etc/rsyslog.d")


def check_trail(socket: Path, rsyslog: Path = RSYSLOG) -> Iterator[CheckResult]:
    """Yield the results. No record is written."""
    if socket == Path(os.devnull):
        yield skipped("The audit trail is turned off (log.audit_socket).")
        return
    try:
        writer.connect(socket).close()
    except OSError as error:
        yield warning(
            f"The audit trail can't be written to {socket}: {error.strerror or error}.",
            "Start systemd-journald. Until then, the daemon writes the records to its log.",
        )
        return
    yield passed(f"The audit trail is written to {socket}: journalctl -t {writer.IDENTIFIER}")
    for file in sorted(rsyslog.glob("*.conf")):
        with contextlib.suppress(OSError):
            text = file.read_text(errors="replace")
            if writer.IDENTIFIER not in text:
                continue
            if '"siem.example.org"' in text:
                yield warning(f"{file} still names siem.example.org.", "Write your server there.")
            else:
                yield passed(f"{file} has a rule for the audit trail.")
            return
    yield skipped(
        "rsyslog has no rule that copies the audit trail: docs/monitoring.md#audit-trail"
    )
