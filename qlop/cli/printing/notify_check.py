"""Send a test message, and show the result."""

import socket
from collections.abc import Iterable

from qlop.cli.printing import terminal
from qlop.model.text.line import Span, Tone
from qlop.reporting.notify import destination
from qlop.reporting.notify.message import Message


async def send_test_message(destinations: Iterable[destination.Destination]) -> bool:
    """Return whether each destination has accepted the message."""
    body = f"This is a test of qlop on {socket.gethostname()}. No action needed."
    message, is_sent = Message(title="[qlop] Test message", body=body, kind="info"), True
    for one in destinations:
        if failure := await destination.send(one, message):
            terminal.say(Span("Not sent", Tone.BAD), f" to {one.name}: {failure}")
            is_sent = False
        else:
            terminal.say(Span("Sent", Tone.GOOD), f" to {one.name}")
    return is_sent
