"""A push monitor with the states of Uptime Kuma 2.5.3.

The rules are those of its ``server/routers/api-router.js`` and ``server/model/monitor.js``.
"""

from dataclasses import dataclass, field

SILENT = "No heartbeat in the time window"
_REPORTED = {("up", "down"), ("pending", "down"), ("down", "up")}


@dataclass(slots=True, kw_only=True)
class Monitor:
    """A monitor that was up at the second 0. ``messages`` has what people were told."""

    heartbeat_s: int
    retries_max: int
    check_at: int
    """The second at which Kuma's own timer runs next."""
    messages: list[str] = field(default_factory=list)
    _state: str = "up"
    _retries: int = 0
    _beat_at: int = 0

    def push(self, second: int, status: str, text: str) -> None:
        """Receive a push."""
        if status == "up":
            self._retries = 0
            self._beat(second, "up", text)
        else:
            self._fail(second, text, may_wait=self._state != "down")

    def tick(self, second: int) -> None:
        """Let a second pass. The timer fails whenever the last beat is not ``up``."""
        if second < self.check_at:
            return
        if self._state != "up" or second - self._beat_at > self.heartbeat_s + 1:
            self._fail(second, SILENT, may_wait=True)
            self.check_at = second + self.heartbeat_s
        else:
            self.check_at = max(second, self._beat_at + self.heartbeat_s) + 1

    def _fail(self, second: int, text: str, *, may_wait: bool) -> None:
        waits = may_wait and self._retries < self.retries_max
        self._retries += 1
        self._beat(second, "pending" if waits else "down", text)

    def _beat(self, second: int, state: str, text: str) -> None:
        if (self._state, state) in _REPORTED:
            self.messages.append(text)
        self._state, self._beat_at = state, second
