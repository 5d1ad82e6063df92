"""Ask where messages go, and send a test message."""

import asyncio
from pathlib import Path

from pydantic import SecretStr

from qlop.adapters.settings.reporting import NotifySettings
from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.printing.notify_check import send_test_message
from qlop.cli.setup import files
from qlop.cli.setup.dialog import Dialog
from qlop.model.text.line import line
from qlop.reporting.notify import destination

FILE_NAME = "notify-urls"
_ABOUT = (
    "",
    "qlop can send a message when something is down or needs you. Examples of URLs:",
    "  mailtos://USER:PASSWORD@mail.example.org?from=qlop@example.org&to=it@example.org",
    "  tgram://BOT_TOKEN/CHAT_ID",
    "  jsons://hooks.example.org/qlop",
    "Other services: docs/monitoring.md#notifications",
)
_QUESTION = "Where should messages go? Paste a URL (it is not shown), or press Enter to skip: "


def offer(config: Path, dialog: Dialog) -> None:
    """Ask until a test message is sent, unless there are URLs."""
    settings = options.settings_of(config, None).notify
    if settings.urls is not None:
        return
    terminal.show(map(line, _ABOUT))
    while text := dialog.read_secret(_QUESTION).strip():
        found = destination.destinations(NotifySettings(urls=SecretStr(text)))
        is_sent = asyncio.run(send_test_message(found))
        if found and is_sent:
            files.write(config.with_name(FILE_NAME), f"{text}\n", files.SECRET_MODE)
            terminal.say(f"The URL is in {config.with_name(FILE_NAME)}.")
            break
        terminal.say("The URL was not saved. Correct it, and paste it again.")
