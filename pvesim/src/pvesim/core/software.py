"""Define the software on a disk: an operating system, its guest agent and its services.

Copies of a disk have the same software: clones, backups, and guests restored from backups.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum


class Os(Enum):
    """The operating system on a volume, as far as the host can notice."""

    NONE = "none"
    """Nothing boots from it: ACPI is ignored, no agent answers, no device can be unplugged."""
    PLAIN = "plain"
    """An operating system that reacts to ACPI and has no guest agent."""
    AGENT = "agent"
    """An operating system with the QEMU guest agent."""


class Flaw(Enum):
    """What is wrong with a cloud image."""

    NO_BOOT = "no-boot"
    NO_GROWTH = "no-growth"
    """Its root file system does not grow with the disk."""
    KEEPS_MACHINE_ID = "keeps-machine-id"
    KEEPS_HOST_KEYS = "keeps-host-keys"


class App(Enum):
    """How a running service answers."""

    OK = "ok"
    SLOW = "slow"
    """Correct answers, but later than any client waits."""
    WRONG = "wrong"
    """Answers with an error."""
    HUNG = "hung"
    """Accepts connections and never answers."""
    DOWN = "down"
    """Fails at every start, so that no process listens."""


class UnitState(Enum):
    """The state of a service."""

    ACTIVE = "active"
    HUNG = "hung"
    """The process runs, so systemd shows ``active``. It accepts connections and never answers."""
    INACTIVE = "inactive"
    FAILED = "failed"


class Protocol(Enum):
    """What a service speaks on a port."""

    HTTP = "http"
    HTTPS = "https"
    TLS = "tls"
    """Another protocol inside TLS, such as IMAP on port 993."""
    SSH = "ssh"
    SMTP = "smtp"
    IMAP = "imap"
    DNS = "dns"
    LDAP = "ldap"
    REDIS = "redis"
    POSTGRES = "postgres"
    SMB = "smb"
    RDP = "rdp"
    MYSQL = "mysql"
    DICOM = "dicom"
    HL7 = "hl7"
    PRINTER = "printer"
    OTHER = "other"
    """Like the three before, it accepts connections, and answers nothing."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unit:
    """A systemd service. Without ``ports`` it listens on all ports that no other service has."""

    name: str
    ports: tuple[int, ...] = ()
    app: App = App.OK
    needs: str = ""
    """An option ``KEY=VALUE`` of the guest without which the service answers with errors."""
    protocols: tuple[tuple[int, Protocol], ...] = ()
    """The ports that speak only one protocol."""
    page: str = ""
    certificate: tuple[float, float] | None = None
    """When its certificate begins and ends. None: it is valid for years."""
    start_s: float = 0.0
    """Time from the end of a boot until it listens."""

    def protocol_of(self, port: int) -> Protocol | None:
        """Return the protocol of a port, if it has one."""
        return dict(self.protocols).get(port)


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """A user of an operating system."""

    keys: tuple[str, ...] = ()
    password: str = ""
    """As PVE got or stored it."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Setup:
    """What an installer, cloud-init or PVE has written into an operating system."""

    origin: str = ""
    """The archive or image that it comes from, or the guest in which it was installed."""
    firmware: str = ""
    """The only ``bios`` with which it boots. Empty: both, as with cloud images."""
    reads_drive: bool = True
    """Whether a VM's system has cloud-init."""
    has_netplan: bool = True
    """False: cloud-init writes the network for NetworkManager, as in AlmaLinux."""
    instance: str = ""
    """The id that cloud-init has read at the last boot."""
    served: tuple[str, ...] = ()
    """All ids for which cloud-init has set the system up, until ``cloud-init clean``."""
    hostname: str = ""
    name_servers: tuple[str, ...] = ()
    """Empty: those of the node, of the installation or of DHCP. ``search_domains`` too."""
    search_domains: tuple[str, ...] = ()
    cards: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    """For each NIC of a VM: ``ip``, ``gw``, ``ip6``, ``gw6``, and the ``mac`` that it must have."""
    accounts: Mapping[str, Account] = field(default_factory=dict)
    timezone: str = ""
    upgrades: bool = False
    """Whether cloud-init has upgraded the packages of this instance."""
    drive_format: str = ""
    """The ``citype`` that cloud-init has read at the last boot."""
    snippets: Mapping[str, str] = field(default_factory=dict)
    """The volumes of ``cicustom`` with which this instance was set up, by their part."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Software:
    """An installed operating system with its services. The default is Debian 12."""

    os: Os = Os.NONE
    agent: str = "7.2.22"
    """The version of the guest agent."""
    release: Mapping[str, str] = field(
        default_factory=lambda: {
            "id": "debian",
            "name": "Debian GNU/Linux",
            "pretty-name": "Debian GNU/Linux 12 (bookworm)",
            "version": "12 (bookworm)",
            "version-id": "12",
        }
    )
    kernel: tuple[str, str] = (
        "6.1.0-56-cloud-amd64",
        "#1 SMP PREEMPT_DYNAMIC Debian 6.1.192-2 (2026-11-16)",
    )
    """Release and version of the kernel."""
    hostname: str = ""
    """Empty: cloud-init sets the name of the guest."""
    mounts: tuple[str, ...] = ("/",)
    """File systems that the agent can freeze."""
    missing: frozenset[str] = frozenset()
    """Common programs that are not installed."""
    units: tuple[Unit, ...] = (Unit(name="app.service"),)
    has_ssh: bool = True
    files: Mapping[str, bytes] = field(default_factory=dict)
    """Files that users and programs have written, by path."""
    links: Mapping[str, tuple[str, bool]] = field(default_factory=dict)
    """The target of each link, and whether it is a hard link. Only backups show them."""
    file_systems: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    """For folders of a VM with their own file system: the disk, and the place in it."""
    short_waits: frozenset[str] = frozenset()
    """The folders whose line in fstab waits 30 seconds for the disk. systemd's default is 90."""
    disk: str = ""
    """For a real guest: the name of the disk that has its files."""
    has_cloud_init: bool = False
    """It comes from a cloud image, so cloud-init is simulated at each boot."""
    is_imported: bool = False
    """It comes from a cloud image, and not through a template. Such a VM is never a real guest."""
    flaws: frozenset[Flaw] = frozenset()
    root_bytes: int = 0
    """The size of the root partition. 0: the whole disk."""
    layout: str = ""
    """A name in ``guests/layouts.py``. Empty: the agent reports only the root, in partition 1."""
    data_file_system: str = ""
    """The type of the file system on a data disk. Empty: it has none."""
    addresses: Mapping[str, str] | None = None
    """The fixed address of each interface, if a CD has configured the network."""
    stacks: Mapping[str, str] = field(default_factory=dict)
    """The bridge, bond or VLAN interface that holds the address of a card, by card."""
    setup: Setup = Setup()

    @property
    def has_new_agent(self) -> bool:
        """Return whether the agent is from QEMU 8 or newer. Some of its answers differ."""
        return int(self.agent.partition(".")[0]) >= 8

    def with_unit(self, unit: Unit) -> Software:
        """Return the software with this service added, or replaced if the name exists."""
        if any(one.name == unit.name and one.protocols for one in self.units):
            kept = tuple(unit if one.name == unit.name else one for one in self.units)
            return replace(self, units=kept)  # The first service stays the application.
        others = tuple(one for one in self.units if one.name != unit.name)
        return replace(self, units=(*others, unit))


NOTHING = Software()
"""The software of an empty disk."""


@dataclass(slots=True, kw_only=True)
class HaproxyServer:
    """A server in HAProxy. ``status`` was first shown at the time ``since``."""

    address: str = ""
    port: int = 0
    is_enabled: bool = False
    status: str = ""
    since: float = 0.0
    connections: int = 0
    steps: tuple[tuple[int, bool], ...] = ()
    """The connections of its check: the port (0 for its own), and whether a request is sent."""


@dataclass(slots=True, kw_only=True)
class Haproxy:
    """A running HAProxy with its servers, by ``backend/name``."""

    pid: int
    servers: dict[str, HaproxyServer]
    config: str = ""
