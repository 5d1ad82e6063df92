"""Describe a checked call and offer what all handlers need to answer it."""

from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field

from pvesim.core import task_workers
from pvesim.core.access import Identity
from pvesim.core.engine import World, guest_lock
from pvesim.core.mirror import Mirror
from pvesim.core.state import Guest, Kind, Task, Worker
from pvesim.messages import ApiError, Row, SimResponse, bad_parameters
from pvesim.outside import Json
from pvesim.schema.params import ARRAY_SEPARATOR
from pvesim.schema.schema import Route


@dataclass(slots=True, kw_only=True)
class Call:
    """A call with a known and permitted caller and checked parameters.

    ``node`` is the node that answers. A handler may set ``delay_s`` (seconds until the answer) and
    ``extra`` (fields beside ``data``).
    """

    world: World
    route: Route
    params: dict[str, str]
    who: Identity
    node: str
    contacted: str
    waited_s: float = 0.0
    upload: bytes = b""
    mirror: Mirror = field(default_factory=Mirror)
    delay_s: float = 0.0
    extra: Row = field(default_factory=dict)

    def get(self, name: str) -> str | None:
        """Return a parameter, or ``None`` if it was not given."""
        return self.params.get(name)

    def text(self, name: str, default: str = "") -> str:
        """Return a parameter or a default."""
        return self.params.get(name, default)

    def number(self, name: str, default: int = 0) -> int:
        """Return an integer parameter or a default."""
        value = self.params.get(name)
        return default if value is None else int(value)

    def flag(self, name: str) -> bool:
        """Return whether a boolean parameter is given and true."""
        return self.params.get(name) == "1"

    def items(self, name: str) -> list[str]:
        """Return an array parameter."""
        value = self.params.get(name)
        return value.split(ARRAY_SEPARATOR) if value else []

    @property
    def vmid(self) -> int:
        """Return the VMID in the path."""
        return int(self.params["vmid"])

    @property
    def kind(self) -> Kind:
        """Return the kind of guest in the path."""
        return Kind.LXC if "/lxc" in self.route.template else Kind.QEMU

    def guest(self) -> Guest:
        """Return the guest in the path.

        Raises:
            ApiError: 500, the node has no configuration file for it.
        """
        return find_guest(self.world, self.vmid, self.kind, self.node)

    def enter(self, vmid: int | None = None) -> None:
        """Wait for the guest's lock file, as a synchronous call does."""
        self.world.enter(guest_lock(self.vmid if vmid is None else vmid), self.waited_s)

    def hold_guest(self, task: Task, *allowed: str) -> Generator[float, None, Guest]:
        """Wait in a task for the guest's lock file, and return the guest.

        Raises:
            ApiError: its configuration has a lock mark that is not among ``allowed``.
        """
        yield from self.world.hold(task, guest_lock(self.vmid))
        guest = self.guest()
        check_lock(guest, *allowed)
        return guest

    def fork(self, kind: str, subject: str | int, work: Callable[[Task], Worker]) -> str:
        """Start a worker on the answering node, and return its UPID."""
        return task_workers.fork(
            self.world,
            node=self.node,
            kind=kind,
            subject=str(subject),
            user=self.who.full,
            work=work,
        )

    def fork_marked(self, kind: str, work: Callable[[Task], Worker]) -> str:
        """Start a worker that copies volumes of a container, which has ``lock: disk`` meanwhile."""
        guest = self.guest()
        guest.config["lock"] = "disk"
        write(self.world, guest)

        def marked(task: Task) -> Worker:
            try:
                yield from work(task)
            finally:
                guest.config.pop("lock", None)
                self.world.wrote(guest)

        return self.fork(kind, self.vmid, marked)

    def target(self) -> str:
        """Return the target node of a migration.

        Raises:
            ApiError: 400 if it is this node, 500 if it does not exist or there is no quorum.
        """
        target = self.params["target"]
        if target == self.node:
            raise bad_parameters({"target": "target is local node."})
        self.world.need_quorum()
        if target not in self.world.nodes:
            raise ApiError(f"no such cluster node '{target}'")
        return target

    def located_vm(self) -> Guest:
        """Return the VM in the path.

        Raises:
            ApiError: 500, with the text of methods that check first whether the VM runs.
        """
        guest = self.world.guests.get(self.vmid)
        if guest is None or guest.kind is not Kind.QEMU or guest.node != self.node:
            raise ApiError(
                f"unable to find configuration file for VM {self.vmid} on node '{self.node}'"
            )
        return guest

    def join_pool(self, vmid: int) -> None:
        """Add a new guest to the pool in the parameter ``pool``, if there is one."""
        if pool := self.text("pool"):
            self.world.pools[pool].guests.add(vmid)
            self.world.access.vm_pool[vmid] = pool
            self.world.access.changed()

    def root_only(self, *names: str) -> None:
        """Refuse these parameters to everybody except root."""
        for name in names:
            if self.get(name) not in {None, "0"} and not self.who.is_root:
                raise bad_parameters({name: "Only root may use this option."})

    def refuse_skiplock(self) -> None:
        """Refuse ``skiplock`` to everybody except root."""
        self.root_only("skiplock")

    def demand(self, path: str, *privileges: str) -> None:
        """Refuse the call unless the caller has all ``privileges`` at ``path``."""
        self.world.access.demand(self.who, path, *privileges)

    def may(self, path: str, *privileges: str) -> bool:
        """Return whether the caller has all ``privileges`` at ``path``."""
        return self.world.access.may(self.who, path, *privileges)


Handler = Callable[[Call], Json | SimResponse]
Handlers = Mapping[str, Handler]


def constant(answer: Json) -> Handler:
    """Return a handler that always gives the same answer."""
    return lambda _: answer


def find_guest(world: World, vmid: int, kind: Kind, node: str) -> Guest:
    """Return a guest that is configured on ``node``.

    Raises:
        ApiError: 500 with PVE's text, the configuration file does not exist.
    """
    guest = world.guests.get(vmid)
    if guest is None or guest.kind is not kind or guest.node != node:
        folder = "qemu-server" if kind is Kind.QEMU else "lxc"
        raise ApiError(f"Configuration file 'nodes/{node}/{folder}/{vmid}.conf' does not exist")
    return guest


def check_lock(guest: Guest, *allowed: str) -> None:
    """Refuse the call if the configuration has a lock mark that is not among ``allowed``.

    Raises:
        ApiError: 500 ``VM is locked (backup)``.
    """
    if guest.lock is not None and guest.lock not in allowed:
        name = "VM" if guest.kind is Kind.QEMU else "CT"
        raise ApiError(f"{name} is locked ({guest.lock})")


def write(world: World, guest: Guest) -> None:
    """Write the guest's configuration file.

    Raises:
        ApiError: there is no quorum, so ``/etc/pve`` is read-only. The file stays unchanged.
    """
    if not world.is_quorate():
        guest.fall_back()
        path = f"/etc/pve/{guest.conf_path}.tmp.{world.new_pid(guest.node)}"
        raise ApiError(f"unable to open file '{path}' - Permission denied")
    world.wrote(guest)
