"""Describe health checks and their results.

A running guest may still not work. qlop repeats the *checks* of its manifest, and the results of
all checks are its *health*. If a guest can't be checked, its health is unknown, not bad.
"""

import errno
from dataclasses import field
from datetime import datetime, timedelta
from enum import Enum
from typing import assert_never

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.protocols import Protocol
from qlop.model.secrets.secret import SecretRef
from qlop.model.value_class import value_class

RUNNING = "running"
"""The name of the check that only reads the power. A hung VM passes it."""
LASTING = timedelta(seconds=90)
"""An ordinary reboot from inside a guest is over after this time."""


@value_class
class _Check:
    """Fields that all checks have.

    A check fails after ``failures`` failures in a row, and recovers after ``successes`` successes
    in a row. Failures in the ``start_period`` after a start or a change don't count.
    """

    interval: timedelta = timedelta(seconds=10)
    timeout: timedelta = timedelta(seconds=5)
    failures: int = 3
    successes: int = 1
    start_period: timedelta = timedelta(seconds=60)


@value_class
class RunningCheck(_Check):
    """The guest is running, according to the list of guests that each cycle reads."""


@value_class
class AgentCheck(_Check):
    """The guest agent responds. If it does not, this call of PVE's API takes 3 s."""


@value_class
class _OverNetwork(_Check):
    """Fields of the checks that qlop sends to an address of the guest."""

    port: int
    card: str = ""
    """The network card with that address, such as ``net1``. Empty for the first address."""


@value_class
class TcpCheck(_OverNetwork):
    """The guest accepts connections on ``port``. A frozen server still does."""


@value_class
class ProtocolCheck(_OverNetwork):
    """A server answers the first words of its protocol."""

    protocol: Protocol
    host: str = ""
    """For TLS, as in ``HttpCheck``. For DNS, the name that the server must resolve."""
    verify: bool = True


@value_class
class HttpCheck(_OverNetwork):
    """A GET request for ``path`` returns a status from ``lowest`` to ``highest``.

    Redirections are not followed: their own status counts. ``host`` is the host name in the
    request and in the certificate; the address if it is empty. ``verify``: check the certificate.
    """

    path: str = "/"
    scheme: str = "http"
    lowest: int = 200
    highest: int = 399
    host: str = ""
    verify: bool = True
    headers: tuple[tuple[str, str | SecretRef], ...] = ()
    """Names and values. A prober gets the values of the secrets instead of references."""
    contains: str = ""
    """A text that the page must have."""


@value_class
class CommandCheck(_Check):
    """A program in the guest ends with the status 0. ``name`` has none of its arguments."""

    words: tuple[str, ...]
    name: str = "command"


@value_class
class QueryCheck(_Check):
    """The database server in the guest runs ``sql`` without an error, for the login of dumps."""

    sql: str
    name: str = "query"


NetworkCheck = TcpCheck | HttpCheck | ProtocolCheck
ProgramCheck = CommandCheck | QueryCheck
"""It fails only if the guest reports the failure, or if the agent has fallen silent in a VM that
does nothing. So the network is never the cause."""
Check = RunningCheck | AgentCheck | NetworkCheck | ProgramCheck


def check_text(check: Check) -> str:
    """Return the text of a check for people: ``http :8080/healthz``."""
    match check:
        case RunningCheck():
            return RUNNING
        case AgentCheck():
            return "agent"
        case TcpCheck(port=port):
            return f"tcp {check.card}:{port}"
        case ProtocolCheck(port=port, protocol=protocol):
            return f"{protocol.value} {check.card}:{port}"
        case HttpCheck(port=port, path=path, scheme=scheme):
            return f"{scheme} {check.card}:{port}{path}"
        case CommandCheck(name=name) | QueryCheck(name=name):
            return name
        case _ as never:
            assert_never(never)


def needs_login(check: Check, kind: GuestKind) -> bool:
    """Return whether a check runs over SSH."""
    is_container = kind is GuestKind.CONTAINER
    return isinstance(check, QueryCheck) or (isinstance(check, CommandCheck) and is_container)


def check_label(check: NetworkCheck) -> str:
    """Return ``CheckState.label`` of a check that only reports."""
    return _label(check_text(check), "" if isinstance(check, TcpCheck) else check.host)


def _label(text: str, host: str) -> str:
    return f"{text} for {host}" if host else text


class Reply(Enum):
    """How a guest responded to one request of a check."""

    GOOD = "good"
    WRONG = "wrong"
    DECLINED = "declined"
    """The server works, and says why it does not serve. A restart would not help, or do harm."""
    SILENT = "silent"
    NOT_SENT = "not-sent"
    """The request could not be sent, so the state of the guest is unknown."""


@value_class
class Certificate:
    """The time in which the certificate of a server is valid."""

    begins_at: datetime
    ends_at: datetime
    is_of_issuer: bool = False
    """These are the dates of a CA in its chain, which has to be renewed earlier."""

    @property
    def is_short_lived(self) -> bool:
        """Return whether it is made for so short a time that a program renews it near its end."""
        return self.ends_at - self.begins_at <= timedelta(days=30)

    @property
    def due_at(self) -> datetime:
        """Return from when somebody has to renew it."""
        renews_itself = self.is_short_lived and not self.is_of_issuer
        return self.ends_at - timedelta(days=0 if renews_itself else 14)


@value_class
class Answer:
    """A reply with an explanation for people."""

    reply: Reply
    text: str = ""
    errno: int | None = field(default=None, compare=False)
    """Why a TCP check got no connection, if the system says so."""
    is_at_last_address: bool = False
    """The request went to a stated or the last known address, and nothing confirms that the guest has it."""
    has_connected: bool = field(default=False, compare=False)
    """The reply is ``SILENT``, although the guest has accepted the connection."""
    certificate: Certificate | None = field(default=None, compare=False)
    status: int = field(default=0, compare=False)
    """The status of an HTTP answer."""
    is_file: bool = field(default=False, compare=False)
    """The HTTP answer has the headers of a static file."""
    is_cached: bool = field(default=False, compare=False)
    title: str = field(default="", compare=False, repr=False)
    """The title of the page, if the check has searched it for ``TITLE_END``."""

    @property
    def is_of_web_server(self) -> bool:
        """Return whether a web server can give this answer without an application."""
        return self.is_file or self.is_cached or self.status >= 300

    @property
    def is_refusal(self) -> bool:
        """Return whether the guest has refused the connection, or has answered wrongly."""
        return self.reply in {Reply.WRONG, Reply.DECLINED} or self.errno == errno.ECONNREFUSED

    @property
    def has_arrived(self) -> bool:
        """Return whether a machine has reacted. Then the network to it works."""
        return self.reply is Reply.GOOD or self.is_refusal or self.has_connected


GOOD = Answer(reply=Reply.GOOD)

UNSENT_ERRORS = frozenset(
    {
        errno.ENETUNREACH,
        errno.EADDRNOTAVAIL,
        errno.EAFNOSUPPORT,
        errno.EPERM,
        errno.EMFILE,
        errno.ENFILE,
        errno.ENOBUFS,
    }
)
"""qlop's machine has no route, no permission or no socket. So nothing has reached the guest."""


NO_GUEST_ANSWERS = "no guest answers: check that qlop can reach their networks"
"""The message of all guests if none answers. Then their health is unknown, not bad."""


class Condition(Enum):
    """The health of a guest in one word."""

    HEALTHY = "healthy"
    UNHEALTHY = "unhealthy"
    UNKNOWN = "unknown"
    """The guest is still starting, or could not be checked."""


@value_class
class CheckState:
    """The state of one check. ``since`` is its beginning, ``message`` the reason of a failure."""

    check: str
    condition: Condition
    since: datetime
    message: str = ""
    is_declined: bool = False
    """One of the last ``failures`` replies was ``DECLINED``."""
    is_silent: bool = False
    """It has failed only because the agent, or the last known address, fell silent. The VM may work."""
    is_unasked: bool = False
    """It is unknown because qlop can't put it to the guest. It had not failed before."""
    is_in_doubt: bool = False
    """It is unhealthy, but may have recovered: see ``HealthMonitor.recheck``."""
    is_awaited: bool = False
    """It is a query without a reply to that recheck. The reply may be ``DECLINED``."""
    only_reports: bool = False
    """It has ``reportOnly``, or its guest is unmanaged."""
    has_missed: bool = False
    """Its last attempt has failed. The check may still be healthy."""
    is_refused: bool = False
    """At its last attempt, the guest has refused the connection or has answered wrongly."""
    never_passed: bool = False
    """It only reports, and each attempt of this process has failed."""
    failing_since: datetime | None = None
    """Its first failure, if it only reports, and each attempt has failed for ``LASTING``."""
    first_failed_at: datetime | None = None
    """The first of the failed attempts that have made it unhealthy."""
    certificate: Certificate | None = None
    """The last certificate that the server has shown."""
    is_of_web_server: bool | None = None
    """``Answer.is_of_web_server`` of its last good answer. None before the first one."""
    is_cached: bool = False
    """That answer came from a cache, so it says nothing for or against the application."""
    host: str = ""
    """The name that a check which only reports asks for. One port can serve several sites."""

    @property
    def label(self) -> str:
        """Return the name of the check in messages."""
        return _label(self.check, self.host)


@value_class
class Health:
    """The health of a guest. ``since`` is when its ``condition`` began, ``message`` the reason."""

    condition: Condition
    since: datetime
    message: str = ""
    checks: tuple[CheckState, ...] = ()
    may_have_worked_at: datetime | None = field(default=None, compare=False)
    """For a guest that answers wrongly: when a check has last passed, or qlop could last not ask."""
    no_guest_answers: bool = False
    """The health is unknown, because all guests are silent. The fault may be qlop's network."""
    networks: tuple[str, ...] = ()
    """The networks in which it is checked."""
    lost_network: str = ""
    """The health is unknown, because all checked guests in this network are silent."""
    recovered_at: datetime | None = None
    """When a failed check has last stopped failing. None if no check has failed."""
    answers_at: str = ""
    """Where a VM has last passed a network check, if it may have one of two addresses."""
    is_confirmed: bool = field(default=False, repr=False)
    """Each check has passed since the plan asked for new ones: see ``HealthMonitor.recheck``."""

    @property
    def is_good(self) -> bool:
        """Return whether all checks pass."""
        return self.condition is Condition.HEALTHY

    @property
    def is_cut_off(self) -> bool:
        """Return whether the silence of the guest is part of a problem of the network."""
        return self.no_guest_answers or bool(self.lost_network)

    @property
    def failed(self) -> list[CheckState]:
        """Return the checks that have failed."""
        return [state for state in self.checks if state.condition is Condition.UNHEALTHY]

    @property
    def first_failed_at(self) -> datetime:
        """Return when a failure began. ``since`` is later, by the attempts that confirm it."""
        attempts = (state.first_failed_at for state in self.checks if state.first_failed_at)
        return min([self.since, *attempts])

    @property
    def failed_for(self) -> timedelta:
        """Return for how long a check that only reports is known to have failed, at least."""
        return LASTING if any(state.failing_since for state in self.failed) else timedelta()

    @property
    def passing(self) -> list[CheckState]:
        """Return the checks that the guest answers."""
        healthy = (state for state in self.checks if state.condition is Condition.HEALTHY)
        return [state for state in healthy if state.check != RUNNING]

    @property
    def is_unasked(self) -> bool:
        """Return whether the health is unknown only because qlop can't run some checks."""
        open_checks = [state for state in self.checks if state.condition is not Condition.HEALTHY]
        return bool(open_checks) and all(state.is_unasked for state in open_checks)


def health_of(checks: tuple[CheckState, ...]) -> Health:
    """Return the health of a guest with at least one check: the worst result counts."""
    for condition in (Condition.UNHEALTHY, Condition.UNKNOWN):
        found = [state for state in checks if state.condition is condition]
        if found:
            first = min(found, key=lambda state: state.since)
            text = "; ".join(f"{state.label}: {state.message}" for state in found)
            return Health(condition=condition, since=first.since, message=text, checks=checks)
    since = max(state.since for state in checks)
    return Health(condition=Condition.HEALTHY, since=since, checks=checks)
