"""Poll the daemon for a command that waits, also while the daemon restarts."""

import time
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Final, Self

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import Daemon, DaemonReply, Refusal
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.bugs import CYCLE, CYCLES_TOLD_AFTER
from qlop.model.text.stops_all import STOPS_ALL_ADVICE

POLL_S: Final = 0.5
PATIENCE_S: Final = 180.0
"""The time for a restart, until the new daemon has the lease and has read the cluster."""
SETTLE_S: Final = 30.0
"""A new daemon holds guests until it has read them, and has run their health checks."""
ORDER_STAYS: Final = "The order stays."

_NO_MANIFESTS: Final = Refusal(message="it has not read valid manifests yet")
_NO_PLAN: Final = Refusal(message=STOPS_ALL_ADVICE)
_UNTIL_BUG_ENDS: Final = "All work waits until the bug ends, and an order may expire first."
_STANDBY: Final = "If the other machine has taken over, run `qlop status` there."


class WaitEndedError(CommandError):
    """The daemon has not come back, or refuses the request."""


def order_stays(order: str) -> str:
    """Return ``afterwards`` for a command that waits for the order with this id."""
    return f"{ORDER_STAYS} To end it: `qlop revoke {order}`."


class DaemonPoll:
    """Asks the daemon. It waits only for a daemon that has run during this command.

    Create it before giving an order. Then a restart right after the order is awaited too.
    """

    def __init__(
        self, daemon: Daemon, *, afterwards: str = ORDER_STAYS, has_standby: bool = False
    ) -> None:
        """``afterwards`` tells a person what happens to the work if the waiting ends."""
        self.patience_s = PATIENCE_S
        self.has_standby = has_standby
        self.paused_s = 0.0
        """How long the daemon was away or settling."""
        self._daemon = daemon
        self._afterwards = afterwards
        self._settled_at = 0.0
        self._expects_manifests = False
        self._has_run = False
        self.has_daemon()

    @classmethod
    def of(
        cls, config: Path | None, overrides: list[str] | None, *, afterwards: str = ORDER_STAYS
    ) -> Self:
        """Return the poll for the daemon of these settings."""
        socket = options.socket_of(config, overrides)
        peer = options.path_of("standby.peer", config, overrides)
        return cls(socket, afterwards=afterwards, has_standby=peer is not None)

    def has_daemon(self) -> bool:
        """Return whether a daemon runs, or has run during this command."""
        if not self._has_run:
            answer = daemon_client.ask(self._daemon, "time-zone")
            self._has_run = answer is not None
            self._expects_manifests = _has_value(answer, "zone")
        return self._has_run

    def now(self) -> float:
        """Return seconds for the limits of a command. They stand still during a restart."""
        return time.monotonic() - self.paused_s

    @property
    def is_settling(self) -> bool:
        """Return whether the daemon is so new that its holds may only be due to the restart."""
        return time.monotonic() < self._settled_at

    def pause(self, seconds: float = POLL_S) -> None:
        """Sleep between two requests."""
        time.sleep(seconds)
        if self.is_settling:
            self.paused_s += seconds

    def replies(self, *route: str, pause_s: float = POLL_S) -> Iterator[DaemonReply]:
        """Yield the result of ``ask`` after each pause."""
        while True:
            self.pause(pause_s)
            yield self.ask(*route)

    def ask(self, *route: str) -> DaemonReply:
        """Return the reply to a request.

        Raises:
            WaitEndedError: if there is none. The remedy says what happens to the work.
        """
        answer = self.answer(*route)
        if isinstance(answer, DaemonReply):
            return answer
        if answer is _NO_PLAN:
            raise WaitEndedError(STOPS_ALL_ADVICE, f"{_UNTIL_BUG_ENDS} {self._afterwards}")
        if not _is_temporary(answer):
            raise WaitEndedError(f"{_reason(answer)}.", self._afterwards)
        remedy = "Check the daemon: `systemctl status qlop`."
        if self.has_standby:
            remedy = f"{_STANDBY} {remedy}"
        message = f"Stopped waiting for the daemon: {_reason(answer)}."
        raise WaitEndedError(message, f"{self._afterwards} {remedy}")

    def answer(self, *route: str) -> DaemonReply | Refusal | None:
        """Return the answer to a request. During a restart, wait for at most ``patience_s``."""
        began_at = time.monotonic()
        answer = self._request(route)
        if not (_is_temporary(answer) and self.has_daemon()):
            return answer

        self._expects_manifests = True
        shown = ""
        with terminal.immediate_interrupt():
            while _is_temporary(answer) and time.monotonic() - began_at < self.patience_s:
                is_lasting = time.monotonic() - began_at > CYCLES_TOLD_AFTER.total_seconds()
                if is_lasting and answer is _NO_PLAN:
                    break
                if _reason(answer) != shown:
                    shown = _reason(answer)
                    hint = f" {_STANDBY}" if self.has_standby else ""
                    terminal.show_note(f"Waiting for the daemon: {shown}.{hint}")
                time.sleep(POLL_S)
                # Only the status says why a daemon is not ready, for example as a standby.
                answer = self._request(("status",))
                if isinstance(answer, DaemonReply):
                    answer = self._request(route)
        if shown and not _is_temporary(answer):
            terminal.show_note("The daemon is back.")
        self.paused_s += time.monotonic() - began_at
        self._settled_at = time.monotonic() + SETTLE_S
        return answer

    def _request(self, route: tuple[str, ...]) -> DaemonReply | Refusal | None:
        answer = daemon_client.ask(self._daemon, *route)
        if daemon_client.has_failed(CYCLE, answer):
            return _NO_PLAN  # Without a plan, the status shows no progress.
        if route != ("status",) or not isinstance(answer, DaemonReply):
            return answer
        if _has_value(answer, "revision"):
            self._expects_manifests = True
        elif self._expects_manifests:
            return _NO_MANIFESTS  # This status lists no orders, although they stay.
        return answer


def _has_value(answer: DaemonReply | Refusal | None, key: str) -> bool:
    if not (isinstance(answer, DaemonReply) and isinstance(answer.document, dict)):
        return False
    return answer.document.get(key) is not None


def _is_temporary(answer: DaemonReply | Refusal | None) -> bool:
    """Return whether this is the failure of a daemon that is stopped, starts, or is busy."""
    if isinstance(answer, Refusal):
        return answer.status is None or answer.status >= HTTPStatus.INTERNAL_SERVER_ERROR
    return answer is None


def _reason(answer: DaemonReply | Refusal | None) -> str:
    return answer.message.removesuffix(".") if isinstance(answer, Refusal) else "it is not running"
