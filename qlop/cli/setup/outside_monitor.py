"""Ask for the monitors that notice when qlop itself stops, and send each a test push."""

import asyncio
from pathlib import Path

from pydantic import SecretStr

from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.setup import files
from qlop.cli.setup.dialog import Dialog
from qlop.daemon.web import uptime_kuma
from qlop.model.text.line import line

FILE_NAME = "uptime-kuma-url"
ALIVE_FILE_NAME = "uptime-kuma-alive-url"
_ABOUT = (
    "",
    "qlop can't send a message while it is off, as in a power cut. Uptime Kuma on a machine",
    "outside the cluster can. Add a monitor of the type Push, with a heartbeat of 180 seconds",
    "and 0 retries: docs/monitoring.md#uptime-kuma",
)
_QUESTION = "Paste the push URL of the outside monitor (it is not shown), or press Enter to skip: "
_ABOUT_ALIVE = (
    "",
    "While a guest is down, the first monitor in Uptime Kuma is red, and can't report that qlop",
    "has stopped too. Add a second monitor with the same settings. It only shows that qlop runs.",
)
_ALIVE_QUESTION = (
    "Paste the push URL of the second monitor (it is not shown), or press Enter to skip: "
)


def offer(config: Path, dialog: Dialog) -> None:
    """Ask for each URL that is missing."""
    settings = options.settings_of(config, None).uptime_kuma
    url = settings.url
    alive_url = settings.alive_url
    ca_file = settings.ca_file
    if url is None:
        terminal.show(map(line, _ABOUT))
        url = _ask(dialog, _QUESTION, config.with_name(FILE_NAME), ca_file, other=alive_url)
    if url is not None and alive_url is None:
        terminal.show(map(line, _ABOUT_ALIVE))
        _ask(dialog, _ALIVE_QUESTION, config.with_name(ALIVE_FILE_NAME), ca_file, other=url)


def _ask(
    dialog: Dialog, question: str, file: Path, ca_file: Path | None, *, other: SecretStr | None
) -> SecretStr | None:
    """Ask until a test push arrives, and save the URL. Return None if the person skips it."""
    while text := dialog.read_secret(question).strip():
        url = SecretStr(text)
        error = _try(url, ca_file, other)
        if not error:
            files.write(file, f"{text}\n", files.SECRET_MODE)
            terminal.say(f"The URL is in {file}. The daemon uses it from its next start.")
            return url
        terminal.say(f"The URL was not saved: {error}.")
    return None


def _try(url: SecretStr, ca_file: Path | None, other: SecretStr | None) -> str:
    """Return why a push fails, empty if it arrives. ``other`` is the URL of the other monitor."""
    if len(url.get_secret_value().split()) > 1:
        return "paste only one URL, on one line"
    if uptime_kuma.is_same_monitor(url, other):
        return uptime_kuma.SAME_MONITOR
    query = {"status": "up", "msg": "Test by qlop setup"}
    return asyncio.run(uptime_kuma.send(url, ca_file, query))
