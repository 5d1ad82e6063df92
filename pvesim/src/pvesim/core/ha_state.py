"""Hold the configuration of the HA stack and the state of its manager."""

from collections.abc import Callable
from dataclasses import dataclass, field


def _no_manager() -> None:
    """Start nothing. ``builder`` puts the real function in place."""


@dataclass(slots=True, kw_only=True)
class Service:
    """A guest under HA: its configuration, and the state that the manager has given it.

    ``options`` are as configured. ``uid`` counts the manager's orders. ``result`` (``ok``,
    ``error``) belongs to the current order. ``command`` waits until the manager handles it.
    """

    sid: str
    node: str
    options: dict[str, str] = field(default_factory=dict)
    state: str = ""
    """``request_start started request_stop stopped migrate relocate fence recovery error``. Empty
    until the manager has seen the service."""
    is_running: bool = False
    target: str = ""
    command: tuple[str, str] | None = None
    uid: int = 0
    result: str = ""
    busy: str = ""
    """The UPID of the worker that the local manager runs for it."""
    failed_starts: int = 0
    relocations: int = 0
    left_for_maintenance: str = ""
    stop_timeout: str = ""
    failed_nodes: list[str] = field(default_factory=list)

    @property
    def request(self) -> str:
        """Return the requested state."""
        return self.options.get("state", "started")

    @property
    def vmid(self) -> int:
        """Return the guest's id."""
        return int(self.sid.partition(":")[2])

    def enter(self, state: str) -> None:
        """Change the state, which is a new order for the local manager."""
        self.state = state
        self.uid += 1
        self.result = ""
        self.is_running = False


@dataclass(slots=True, kw_only=True)
class HaState:
    """``resources.cfg``, ``rules.cfg`` and the manager's status."""

    services: dict[str, Service] = field(default_factory=dict)
    leaving: dict[str, Service] = field(default_factory=dict)
    """Services that were removed from the configuration, until the manager has noticed."""
    rules: dict[str, dict[str, str]] = field(default_factory=dict)
    groups: dict[str, dict[str, str]] = field(default_factory=dict)
    """``groups.cfg`` of PVE 8."""
    master: str = ""
    active_nodes: set[str] = field(default_factory=set)
    maintenance: set[str] = field(default_factory=set)
    returning: set[str] = field(default_factory=set)
    """Nodes whose maintenance is about to end. Requests may move services to them already."""
    fenced: set[str] = field(default_factory=set, init=False)
    """The offline nodes whose fencing has begun. The manager no longer shows their maintenance."""
    offline_since: dict[str, float] = field(default_factory=dict)
    lock_ends_at: dict[str, float] = field(default_factory=dict)
    """For each node that is being fenced: when the lock of its local manager expires."""
    asked: set[str] = field(default_factory=set)
    """Nodes for which maintenance was ever requested or ended."""
    disarmed: str = ""
    """``freeze`` or ``ignore`` while HA is disarmed. Requests are then forgotten."""
    looked_at: float = 0.0
    heard_at: dict[str, float] = field(default_factory=dict)
    """When each local manager last ran."""
    ticking: bool = False
    beginnings: int = 0
    """Counts how often the manager was started. Rounds of an earlier start end by themselves."""
    begin: Callable[[], None] = _no_manager
    """Starts the rounds of the manager (``ha.crm``)."""
    is_manager_up: bool = True
    """Whether the HA services run. Without them requests are only stored."""
    has_watchdog: bool = True
    """Whether nodes with HA services reset themselves when they lose the quorum."""
    is_crm_stopped: bool = False
    stopped_lrms: set[str] = field(default_factory=set)
    """The nodes whose local manager was stopped. It leaves the mode ``restart`` behind."""
    rule_edits_need_resources: bool = False
    """A fault of pve-ha-manager 5.1.2 and 5.1.3."""

    def of(self, vmid: int) -> Service | None:
        """Return the service of a guest."""
        return self.services.get(f"vm:{vmid}") or self.services.get(f"ct:{vmid}")

    def remove(self, sid: str) -> None:
        """Remove a service from the configuration."""
        self.leaving[sid] = self.services.pop(sid)
