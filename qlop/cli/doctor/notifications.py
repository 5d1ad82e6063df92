"""Check the destinations of notifications. Nothing is sent."""

import asyncio
from collections.abc import Iterator

from qlop.cli.support import daemon_client
from qlop.model.check_result import CheckResult, failure, passed, skipped
from qlop.model.status import NOTIFICATION_FAILED
from qlop.notify import destination
from qlop.settings import Settings

_TEST = "To send a message: qlop notify test"


async def check(settings: Settings) -> list[CheckResult]:
    """Return whether each URL is valid, and which deliveries of the daemon fail."""
    found = destination.destinations(settings.notify)
    if not found:
        return [skipped("No notifications are set up. They are optional: docs/notifications.md")]
    errors = await asyncio.gather(*map(destination.check, found))
    results = [
        failure(f"Notifications to {one.name} can't be sent: {error}.")
        if error
        else passed(f"The URL for notifications to {one.name} is valid.")
        for one, error in zip(found, errors, strict=True)
    ]
    reply = await asyncio.to_thread(daemon_client.ask, settings.socket_file, "status")
    if isinstance(reply, daemon_client.DaemonReply) and isinstance(reply.document, dict):
        results += _failed_deliveries(reply.document.get("findings"))
    return results


def _failed_deliveries(findings: object) -> Iterator[CheckResult]:
    for finding in findings if isinstance(findings, list) else ():
        if finding["code"] == NOTIFICATION_FAILED:
            yield failure(finding["message"], _TEST)
