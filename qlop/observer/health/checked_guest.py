"""Keep the results of the health checks of one guest."""

from collections.abc import Callable
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import cache

from qlop.model.addresses.guest_addresses import (
    observed_addresses,
    present_address,
    present_gateway,
)
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.guest.build_mark import Stage, template_of
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import (
    AgentCheck,
    Check,
    CheckState,
    CommandCheck,
    Condition,
    Health,
    HttpCheck,
    QueryCheck,
    Reply,
    RunningCheck,
    TcpCheck,
    check_text,
    health_of,
)
from qlop.model.guest.owner_mark import is_ours
from qlop.model.guest.purpose import Purpose, original_service, purpose_of
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.renames import Renamings, former_names
from qlop.model.reading import Known
from qlop.observer.cluster.silence import SilenceWatch
from qlop.observer.health import check_state
from qlop.observer.health.check_state import CheckProgress

_LONG_AGO = datetime(1970, 1, 1, tzinfo=UTC)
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
    is_stated: bool = False
    """A person has written ``address`` down, so the VM may have another one by now."""
    declared: str = ""
    """The address in the manifest of a VM, if it is not ``address`` and no other guest has it. PVE
    does not show whether a VM has booted since an edit of ``ipconfigN``, so it is tried second."""
    answers_at: str = ""
    """At which of the two addresses a check has last passed."""
    runner: tuple[NodeName, VmId] | None = None
    """The VM that runs the network checks of a copy, because only it can reach the copy."""
    gateway: str = ""
    """The address of the gateway with its prefix, which that VM takes. A copy answers to it."""
    name: GuestName = _NO_NAME
    macs: tuple[str, ...] = ()
    """They prove that a login has reached this guest."""
    networks: tuple[tuple[str, str], ...] = ()
    """The bridge and the VLAN of each NIC."""
    engine: str = ""
    """The kind of its database server, as its dump declares it."""
    is_locked: bool = False
    is_rechecked: bool = False
    """Whether a healing step is due. Until then, no failure is new enough for one."""
    passed: set[int] = field(default_factory=set)
    """The checks whose last reply is good, and newer than the start of the recheck."""
    since: datetime = _LONG_AGO
    """When ``power`` was first seen."""
    recovered_at: datetime | None = None
    """When a failed check has last stopped failing."""
    found: str = ""
    last_found: str = ""
    """The last address that PVE has reported. Checks use it while the guest can't be asked."""
    silence: SilenceWatch = field(default_factory=SilenceWatch)
    """Tells a hung VM from one whose agent is stopped."""
    had_agent: bool | None = None
    """Whether its agent has answered since it was started or changed. None until a command or
    query has run."""
    turn: int = 0
    progress: list[CheckProgress] = field(default_factory=list)
    """The state of each check."""
    replies: dict[int, Reply] = field(default_factory=dict)
    """The last reply to each check, by its index."""
    answered: tuple[datetime, timedelta] | None = None
    """The time and the validity of the answer that expires first. None before any answer."""

    def is_like(self, other: "CheckedGuest") -> bool:
        """Return whether ``other`` has the same checks at the same address."""
        own = (self.kind, self.checks, self.address, self.runner, self.engine)
        return own == (other.kind, other.checks, other.address, other.runner, other.engine)

    def follow(self, newer: "CheckedGuest", now: datetime) -> None:
        """Take over the latest data of the guest. The results of its checks stay."""
        was_long_off = self.power is Power.STOPPED and now - self.since > _OFF_MAX
        if was_long_off or (self.macs, self.networks) != (newer.macs, newer.networks):
            self.last_found = ""
        self.node, self.name = newer.node, newer.name
        self.macs, self.networks = newer.macs, newer.networks
        self.declared, self.is_stated = newer.declared, newer.is_stated

    def begin(self, now: datetime, acted_at: datetime | None = None) -> None:
        """Reset the checks. ``acted_at`` is the start of an action that has just ended."""
        self.found = self.answers_at = ""
        self.replies.clear()
        self.passed.clear()
        known: list[CheckProgress | None] = [*self.progress] or [None for _ in self.checks]
        self.progress = [check_state.begin(now, before, acted_at) for before in known]
        if all(one.condition is not Condition.UNHEALTHY for one in self.progress):
            self.had_agent = None

    def may_hang(self, check: Check) -> bool:
        """Return whether a silent agent can fail ``check``, instead of leaving it unknown.

        The agent must have answered before. A backup can block it. And if the guest answers
        another check, only the agent has stopped.
        """
        others = (reply for at, reply in self.replies.items() if self.checks[at] is not check)
        is_silent = all(reply in {Reply.SILENT, Reply.NOT_SENT} for reply in others)
        return bool(self.had_agent) and not self.is_locked and is_silent

    def passes_other_probe(self, check: Check) -> bool:
        """Return whether another check over the network passes, which confirms the address."""
        for number, other in enumerate(self.checks):
            is_probe = other is not check and isinstance(other, TcpCheck | HttpCheck)
            if is_probe and self.replies.get(number) is Reply.GOOD:
                return True
        return False

    @property
    def is_confirmed(self) -> bool:
        """Return whether each check has passed during the present recheck."""
        if not self.is_rechecked:
            return False
        asked = sum(not isinstance(check, RunningCheck) for check in self.checks)
        return 0 < asked == len(self.passed)

    def note_reply(self, number: int, reply: Reply) -> None:
        """Remember the last reply to a check."""
        self.replies[number] = reply
        if reply is Reply.GOOD:
            self.passed.add(number)
        else:
            self.passed.discard(number)

    def health(self) -> Health:
        """Return the health of the guest from all of its checks."""
        health = health_of(
            tuple(
                self._running(check)
                if isinstance(check, RunningCheck) or self.power is not Power.RUNNING
                else check_state.state_of(
                    check, progress if self.is_rechecked else check_state.doubted(progress)
                )
                for check, progress in zip(self.checks, self.progress, strict=True)
            )
        )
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

    def network_replies(self) -> set[Reply]:
        """Return the last replies to the checks over the network that could be sent."""
        replies = {
            self.replies[number]
            for number, check in enumerate(self.checks)
            if isinstance(check, TcpCheck | HttpCheck) and number in self.replies
        }
        return replies - {Reply.NOT_SENT}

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


def needs_login(check: Check, kind: GuestKind) -> bool:
    """Return whether a check runs over SSH."""
    is_container = kind is GuestKind.CONTAINER
    return isinstance(check, QueryCheck) or (isinstance(check, CommandCheck) and is_container)


def without_logins(checks: tuple[Check, ...], kind: GuestKind) -> tuple[Check, ...]:
    """Return the checks for a copy: a login to its address would reach the original.

    If no other check asks the application, they all stay, and the health of the copy is unknown.
    """
    others = tuple(check for check in checks if not needs_login(check, kind))
    return checks if all(isinstance(one, RunningCheck | AgentCheck) for one in others) else others


def checked_guests(
    desired: Desired, observed: Observed, renames: Renamings = ()
) -> dict[VmId, CheckedGuest]:
    """Return the managed guests that exist, should run, and have checks."""
    checked = {
        name: service.checks for name, service in desired.services.items() if service.checks
    }
    copies = checked_copies(desired, observed, renames) | _test_clones(desired, observed)
    if not checked:
        return copies
    wanted = {
        want.replica: want
        for want in desired.guests.values()
        if want.service in checked and want.power is Power.RUNNING
    }
    engines = {desired.guests[one.guest].service: one.engine.value for one in desired.dumps}
    users = cache(lambda: _users(observed))
    found = copies
    for guest in observed.guests.values():
        want = _want(guest, desired, wanted)
        if want is not None and isinstance(guest.config, Known):
            nics = guest.config.value.nics.values()
            found[guest.vmid] = CheckedGuest(
                vmid=guest.vmid,
                kind=guest.kind,
                node=guest.node,
                checks=checked[want.service],
                address=present_address(want, guest),
                power=guest.power,
                is_stated=any(nic.stated for nic in want.nics),
                declared=_declared(want, guest, users),
                name=want.name,
                macs=tuple(nic.mac for nic in nics),
                networks=tuple(nic.network for nic in nics),
                engine=engines.get(want.service, ""),
                is_locked=bool(guest.lock),
            )
    return found


def _users(observed: Observed) -> dict[str, set[VmId]]:
    """Return the guests that have each fixed address."""
    users: dict[str, set[VmId]] = {}
    for guest in observed.guests.values():
        for address, _, _ in observed_addresses(guest):
            users.setdefault(address, set()).add(guest.vmid)
    return users


def _declared(
    want: DesiredGuest, guest: ObservedGuest, users: Callable[[], dict[str, set[VmId]]]
) -> str:
    address = static_address(want)
    if guest.kind is not GuestKind.VM or address == present_address(want, guest):
        return ""
    others = users().get(address, set()) - {guest.vmid}
    return "" if others else address


def checked_copies(
    desired: Desired, observed: Observed, renames: Renamings
) -> dict[VmId, CheckedGuest]:
    """Return the copies of guests on the test network, with the checks of the originals.

    Without checks in the manifest, the guest agent has to answer, or at least the copy to run.
    """
    network = desired.cluster.test_network
    runner = observed.guests.get(network.runner) if network is not None else None
    if runner is None:
        return {}
    # A copy keeps the old name in its owner mark.
    wanted = {
        (name, want.index): want
        for want in desired.guests.values()
        for name in former_names(renames, want.service)
    }
    wanted |= {want.replica: want for want in desired.guests.values()}
    found: dict[VmId, CheckedGuest] = {}
    for guest in observed.guests.values():
        config = guest.config.value if isinstance(guest.config, Known) else None
        if config is None or not is_ours(config.mark, desired.cluster.name, guest.vmid):
            continue
        want = wanted.get((original_service(config.mark.service), config.mark.index))
        if purpose_of(config.mark.service) in {None, Purpose.TEMPLATE} or want is None:
            continue
        has_agent = guest.kind is GuestKind.VM and "agent" in config.options
        basic: Check = AgentCheck() if has_agent else RunningCheck()
        found[guest.vmid] = CheckedGuest(
            vmid=guest.vmid,
            kind=guest.kind,
            node=guest.node,
            checks=without_logins(desired.services[want.service].checks, guest.kind) or (basic,),
            address=present_address(want, guest),
            power=guest.power,
            runner=(runner.node, runner.vmid),
            gateway=present_gateway(want, guest),
        )
    return found


def _test_clones(desired: Desired, observed: Observed) -> dict[VmId, CheckedGuest]:
    """Return the clones that test a template with checks."""
    checked = {name: one for name, one in desired.templates.items() if one.service.checks}
    if not checked:
        return {}
    found: dict[VmId, CheckedGuest] = {}
    for guest in observed.guests.values():
        mark = guest.config.value.mark if isinstance(guest.config, Known) else None
        parts = template_of(mark) if is_ours(mark, desired.cluster.name, guest.vmid) else None
        if parts is not None and parts[0] in checked and parts[1].stage is Stage.TEST:
            found[guest.vmid] = CheckedGuest(
                vmid=guest.vmid,
                kind=guest.kind,
                node=guest.node,
                checks=checked[parts[0]].service.checks,
                address=static_address(checked[parts[0]].guest),
                power=guest.power,
            )
    return found


def _want(
    guest: ObservedGuest, desired: Desired, wanted: dict[tuple[ServiceName, int], DesiredGuest]
) -> DesiredGuest | None:
    config = guest.config.value if isinstance(guest.config, Known) else None
    if config is None or not is_ours(config.mark, desired.cluster.name, guest.vmid):
        return None
    is_original = config.mark.hardware_id == config.hardware_id
    return wanted.get((config.mark.service, config.mark.index)) if is_original else None
