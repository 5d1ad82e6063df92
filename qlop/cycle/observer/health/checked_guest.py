"""Keep the results of the health checks of one guest."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta

from qlop.adapters.pve.reads.silence import SilenceWatch
from qlop.cycle.observer.health import check_state
from qlop.cycle.observer.health.address_book import OwnReport
from qlop.cycle.observer.health.check_state import CheckProgress
from qlop.cycle.observer.health.starts import LONG_AGO
from qlop.model.addresses.cards import Card, network_text
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import (
    LASTING,
    AgentCheck,
    Answer,
    Certificate,
    Check,
    CheckState,
    Condition,
    Health,
    HttpCheck,
    NetworkCheck,
    ProtocolCheck,
    Reply,
    RunningCheck,
    check_text,
    health_of,
    needs_login,
)
from qlop.model.ids import GuestName, NodeName, VmId

_NO_NAME = GuestName("")
_OFF_MAX = timedelta(minutes=10)
"""If a guest was off for longer, DHCP may have given its last address to another machine."""


@dataclass(slots=True, eq=False, kw_only=True)
class CheckedGuest:
    """One guest with health checks.

    ``address`` is the fixed address that it has, ``found`` the one that PVE has reported. ``turn``
    changes when the checks are reset, so that later answers to older checks are ignored.
    """

    vmid: VmId
    kind: GuestKind
    node: NodeName
    checks: tuple[Check, ...]
    address: str
    power: Power
    reporting: int = 0
    """The number of checks that only report. They are the last ones in ``checks``."""
    is_managed: bool = True
    cards: tuple[Card, ...] = ()
    is_stated: bool = False
    """A person has written ``address`` down, so the VM may have another one by now."""
    declared: str = ""
    """The address in the manifest of a VM, if it is not ``address`` and no other guest has it. PVE
    does not show whether a VM has booted since an edit of ``ipconfigN``, so it is tried second."""
    answers_at: str = ""
    """At which of the two addresses a check has last passed."""
    runner: tuple[NodeName, VmId] | None = None
    """The VM that runs the network checks of a copy, because only it can reach the copy."""
    gateways: Mapping[str, str] = field(default_factory=dict)
    """For each address of a copy, the gateway with its prefix, which that VM takes."""
    name: GuestName = _NO_NAME
    macs: tuple[str, ...] = ()
    """They prove that a login has reached this guest."""
    engine: str = ""
    """The kind of its database server, as its dump declares it."""
    is_locked: bool = False
    is_rechecked: bool = False
    """Whether a healing step is due. Until then, no failure is new enough for one."""
    passed: set[int] = field(default_factory=set)
    """The checks whose last reply is good, and newer than the start of the recheck."""
    since: datetime = LONG_AGO
    """When ``power`` was first seen."""
    started_at: datetime = LONG_AGO
    """The last known start or change of the guest. Each ``start_period`` begins then."""
    may_have_started_at: datetime | None = None
    """The latest time of a boot that qlop could not see. It applies until PVE tells the uptime."""
    running_at: datetime | None = None
    """When it was last seen running, if its power is unknown although its node is online."""
    was_off: bool = False
    """It was seen stopped or paused, and has not been seen running since."""
    is_unread: bool = False
    """PVE has not shown its configuration in time. Its checks go on, but the results lack it."""
    recovered_at: datetime | None = None
    """When a failed check has last stopped failing."""
    found: str = ""
    found_card: Card | None = None
    """The card that has ``found``, if that is known."""
    report: OwnReport = field(default_factory=OwnReport)
    """Checks also use these addresses while the guest can't be asked."""
    silence: SilenceWatch = field(default_factory=SilenceWatch)
    """Tells a hung VM from one whose agent is stopped."""
    had_agent: bool | None = None
    """Whether its agent has answered since it was started or changed. None until a command or
    query has run."""
    turn: int = 0
    progress: list[CheckProgress] = field(default_factory=list)
    """The state of each check."""
    answers: dict[int, Answer] = field(default_factory=dict)
    """The last answer to each check, by its index."""
    certificates: dict[int, Certificate] = field(default_factory=dict)
    of_web_server: dict[int, bool] = field(default_factory=dict)
    """Whether a web server has given the last good answer to a check by itself."""
    cached: dict[int, bool] = field(default_factory=dict)
    cut_off: dict[int, str] = field(default_factory=dict)
    """The checks whose last answer is from the time in which their network was lost."""
    still_silent: set[int] = field(default_factory=set)
    """Those of them with one more silence. It may be from the moment when the network returned."""
    failing_since: dict[int, datetime] = field(default_factory=dict)
    """The time of the first of the failures in a row."""
    ever_passed: set[int] = field(default_factory=set)
    lasting: set[int] = field(default_factory=set)
    """The checks that only report, and have failed for longer than a reboot takes."""
    answered: tuple[datetime, timedelta] | None = None
    """The time and the validity of the answer that expires first. None before any answer."""

    def is_like(self, other: CheckedGuest) -> bool:
        """Return whether ``other`` has the same checks at the same address."""
        return _identity(self) == _identity(other)

    @property
    def deciding(self) -> int:
        """Return how many checks at the beginning of ``checks`` decide."""
        return len(self.checks) - self.reporting

    @property
    def is_asked(self) -> bool:
        """Return whether its checks run. A slow answer of PVE does not interrupt them."""
        return self.power is Power.RUNNING or self.running_at is not None

    def decides(self, check: Check) -> bool:
        """Return whether one of its checks decides, instead of only reporting."""
        return not any(other is check for other in self.checks[self.deciding :])

    def replies(self, count: int) -> dict[int, Reply]:
        """Return the last replies to the first ``count`` checks."""
        return {number: one.reply for number, one in self.answers.items() if number < count}

    def network_of(self, check: NetworkCheck) -> str:
        """Return the network in which a check reaches the guest, empty if that is unknown."""
        for card in self.cards:
            has_address = card.fixed == self.address if self.address else card == self.found_card
            if card.slot == check.card or (not check.card and has_address):
                return network_text(card.network)
        return network_text(self.cards[0].network) if len(self.cards) == 1 else ""

    def follow(self, newer: CheckedGuest, now: datetime) -> None:
        """Take over the latest data of the guest. The results of its checks stay."""
        was_long_off = self.power is Power.STOPPED and now - self.since > _OFF_MAX
        if was_long_off or _wiring(self) != _wiring(newer):
            self.report = OwnReport()
        self.node, self.name = newer.node, newer.name
        self.macs, self.cards = newer.macs, newer.cards
        self.declared, self.is_stated = newer.declared, newer.is_stated

    def begin(self, now: datetime, acted_at: datetime | None = None) -> None:
        """Reset the checks. ``acted_at`` is the start of an action that has just ended."""
        self.answers_at = ""
        self.report.is_doubted = True
        self.answers.clear()
        self.cut_off.clear()
        self.lasting.clear()
        self.passed.clear()
        known: list[CheckProgress | None] = [*self.progress] or [None for _ in self.checks]
        self.progress = [check_state.begin(now, before, acted_at) for before in known]
        self.note_start(self.started_at)
        if all(one.condition is not Condition.UNHEALTHY for one in self.progress):
            self.had_agent = None

    def note_start(self, at: datetime) -> None:
        """Note a start or a change of the guest, and let each ``start_period`` begin at the last one."""
        self.started_at = max(self.started_at, at)
        began_at = max(self.started_at, self.may_have_started_at or LONG_AGO)
        self.progress = [replace(progress, began_at=began_at) for progress in self.progress]

    def may_hang(self, check: Check) -> bool:
        """Return whether a silent agent can fail ``check``, instead of leaving it unknown.

        The agent must have answered before. A backup can block it. And if the guest answers
        another check, only the agent has stopped.
        """
        replies = self.replies(self.deciding)
        others = (reply for at, reply in replies.items() if self.checks[at] is not check)
        is_silent = all(reply in {Reply.SILENT, Reply.NOT_SENT} for reply in others)
        return bool(self.had_agent) and not self.is_locked and is_silent

    def passes_other_probe(self, check: Check) -> bool:
        """Return whether another check over the network passes, which confirms the address."""
        count = self.deciding if self.decides(check) else len(self.checks)
        for number, reply in self.replies(count).items():
            other = self.checks[number]
            is_probe = other is not check and isinstance(other, NetworkCheck) and not other.card
            if is_probe and reply is Reply.GOOD:
                return True
        return False

    @property
    def is_confirmed(self) -> bool:
        """Return whether each check has passed during the present recheck."""
        if not self.is_rechecked:
            return False
        asked = sum(not isinstance(check, RunningCheck) for check in self.checks)
        return 0 < asked == len(self.passed)

    def lasting_at(self, number: int) -> datetime | None:
        """Return when one more attempt tells a failed check that only reports from a reboot."""
        progress = self.progress[number]
        has_failed = progress.condition is Condition.UNHEALTHY and progress.bad > 0
        if number < self.deciding or not has_failed or number in self.lasting:
            return None
        return self.failing_since[number] + LASTING

    def note_duration(self, number: int, asked_at: datetime) -> None:
        """Note for how long a check has failed, after its progress has got the answer."""
        progress = self.progress[number]
        if progress.bad <= 1:
            self.failing_since[number] = progress.answered_at
            self.lasting.discard(number)
        elif (lasting_at := self.lasting_at(number)) and asked_at >= lasting_at:
            self.lasting.add(number)

    def shown(self, number: int) -> tuple[object, ...]:
        """Return what a new answer to a check can change in the health."""
        progress, answer = self.progress[number], self.answers.get(number)
        return (
            (progress.condition, progress.message, progress.is_unasked),
            (progress.declined_for, progress.silent_for),
            answer and (answer.reply, answer.is_refusal, answer.has_arrived),
            self.certificates.get(number),
            self.of_web_server.get(number),
            self.cached.get(number),
            number in self.lasting,
            number in self.cut_off and progress.answered_at,
        )

    def note_answer(self, number: int, answer: Answer) -> None:
        """Remember the last answer to a check."""
        self.answers[number] = answer
        if answer.has_arrived or number in self.still_silent:
            self.cut_off.pop(number, None)
        elif number in self.cut_off:
            self.still_silent.add(number)
        if answer.certificate is not None:
            self.certificates[number] = answer.certificate
        if answer.reply is Reply.GOOD:
            self.passed.add(number)
            self.ever_passed.add(number)
            self.of_web_server[number] = answer.is_of_web_server
            self.cached[number] = answer.is_cached
        else:
            self.passed.discard(number)

    def health(self, count: int) -> Health:
        """Return the health of the guest by its first ``count`` checks."""
        health = health_of(tuple(map(self._state, range(count))))
        if self.is_confirmed:
            health = replace(health, is_confirmed=True)
        if self.recovered_at or self.answers_at:
            return replace(health, recovered_at=self.recovered_at, answers_at=self.answers_at)
        return health

    def note_answers(self) -> None:
        """Update ``answered``."""
        answers = (
            (progress.answered_at, check_state.valid_for(check))
            for check, progress in zip(self.checks, self.progress, strict=True)
            if not isinstance(check, RunningCheck)
        )
        self.answered = min(answers, key=lambda one: one[0] + one[1], default=None)

    def network_replies(self, count: int) -> set[Reply]:
        """Return those of ``replies`` that were sent over the network."""
        replies = self.replies(count).items()
        sent = {reply for at, reply in replies if isinstance(self.checks[at], NetworkCheck)}
        return sent - {Reply.NOT_SENT}

    def _state(self, number: int) -> CheckState:
        check, progress = self.checks[number], self.progress[number]
        if isinstance(check, RunningCheck) or self.power is not Power.RUNNING:
            return replace(self._running(check), only_reports=number >= self.deciding)
        answer = self.answers.get(number)
        is_failing = number >= self.deciding and progress.bad > 0
        has_failed = progress.condition is Condition.UNHEALTHY and progress.bad > 0
        return replace(
            check_state.state_of(
                check, progress if self.is_rechecked else check_state.doubted(progress)
            ),
            only_reports=number >= self.deciding,
            is_refused=isinstance(check, NetworkCheck)
            and answer is not None
            and answer.is_refusal,
            host=_host(check) if number >= self.deciding else "",
            has_missed=progress.bad > 0,
            never_passed=is_failing and number not in self.ever_passed,
            failing_since=self.failing_since[number] if number in self.lasting else None,
            first_failed_at=self.failing_since.get(number) if has_failed else None,
            certificate=self.certificates.get(number),
            is_of_web_server=self.of_web_server.get(number),
            is_cached=self.cached.get(number, False),
        )

    def _running(self, check: Check) -> CheckState:
        match self.power:
            case Power.RUNNING:
                condition, message = Condition.HEALTHY, ""
            case Power.UNKNOWN:
                condition, message = (
                    Condition.UNKNOWN,
                    f"node {self.node} does not report whether the guest is running",
                )
            case _:
                condition, message = Condition.UNHEALTHY, f"the guest is {self.power.value}"
        return CheckState(
            check=check_text(check), condition=condition, since=self.since, message=message
        )


def _host(check: Check) -> str:
    return check.host if isinstance(check, HttpCheck | ProtocolCheck) else ""


def _identity(guest: CheckedGuest) -> tuple[object, ...]:
    checks = guest.checks, guest.reporting, guest.is_managed
    return guest.kind, checks, guest.address, guest.runner, guest.engine


def _wiring(guest: CheckedGuest) -> list[tuple[str, tuple[str, str]]]:
    return [(card.mac, card.network) for card in guest.cards]


def without_logins(checks: tuple[Check, ...], kind: GuestKind) -> tuple[Check, ...]:
    """Return the checks for a guest that moves in: a login may reach the old machine.

    If no other check asks the application, they all stay, and its health is unknown.
    """
    others = tuple(check for check in checks if not needs_login(check, kind))
    return checks if all(isinstance(one, RunningCheck | AgentCheck) for one in others) else others
