"""Check the destinations of notifications. Nothing is sent."""

import asyncio

from qlop.model.check_result import CheckResult, failure, passed, skipped
from qlop.notify import destination
from qlop.settings.settings import Settings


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
