"""All settings of the daemon, with the checks that concern several sections."""

from datetime import timedelta
from pathlib import Path
from typing import Self

from pydantic import (
    Field,
    SecretStr,
    ValidationInfo,
    field_validator,
    model_validator,
)

from qlop.adapters.settings.connections import (
    ApiSettings,
    DumpSettings,
    GuestSshSettings,
    NodeSshSettings,
    ProbeSshSettings,
    SimulatedNetworkSettings,
    SshSettings,
)
from qlop.adapters.settings.git import FleetSettings, GitSettings, KeepSettings
from qlop.adapters.settings.high_availability import EtcdSettings, StandbySettings
from qlop.adapters.settings.reporting import (
    LogSettings,
    NotifySettings,
    UptimeKumaSettings,
    WebSettings,
)
from qlop.adapters.settings.values import Interval, OwnGuest, Section, Span
from qlop.adapters.system import known_addresses, paths
from qlop.model.cluster.privileges import LEASE_MAPPING
from qlop.model.guest.checks_file import CHECKS_FILE


class SecretSettings(Section):
    """The secrets that manifests use."""

    key: SecretStr | None = None
    """Private keys of age for the files `secrets/NAME.age`, one on each line. Not allowed in the settings file: use the variable, `key_file`, the systemd credential `age-key`, or a file `age-key` beside the settings file."""
    key_file: Path | None = None
    """File with these keys. Other users must not be able to read it."""
    directory: Path = paths.SECRETS
    """Directory with one file for each `localSecret`. A systemd credential `secret_NAME` replaces the file `NAME`."""


class Settings(Section):
    """All settings of the daemon."""

    api: ApiSettings
    ssh: SshSettings | None = None
    node_ssh: NodeSshSettings | None = None
    probe_ssh: ProbeSshSettings | None = None
    """For [probes](firewall.md#probes) from SSH servers."""
    guest_ssh: GuestSshSettings | None = None
    dumps: DumpSettings | None = None
    simulated_network: SimulatedNetworkSettings | None = None
    """The simulator's `socket` for health checks, and qlop's `address` there. In a variable, write JSON. `qlop sim` and `qlop demo` set this."""
    simulated_mirror: str = Field(default="", pattern=r"^(http://127\.0\.0\.1:[0-9]+)?$")
    """Address of the simulator's mirror. qlop then reads checksums and images only from there. `qlop sim` and `qlop demo` set this."""
    simulated_guests_are_real: bool = False
    """Let checks for a simulated cluster use the network of this machine. Only for real guests of pvesim, in a closed network."""
    desired_state: Path = paths.DESIRED_STATE
    """Directory of the manifests. Not used if `git.url` is set."""
    git: GitSettings | None = None
    keep: KeepSettings = KeepSettings()
    fleet: FleetSettings | None = None
    journal: Path = paths.JOURNAL
    """The file in which qlop records all its actions. Do not delete this file, because qlop needs it after a restart."""
    orders: Path | None = None
    """File with the orders of people (`qlop approve`, `qlop suspend --all`). Default: `orders.sqlite3` beside the journal. Everybody who can write it can give orders."""
    lease: Path | None = None
    """A lock file. If several daemons run on this machine, only the daemon that holds the lock makes changes. Default: `lease` beside the journal."""
    lease_mapping: str = Field(default=LEASE_MAPPING, pattern=r"^[A-Za-z][A-Za-z0-9_-]+$")
    """Name of the directory mapping in PVE that stores the lease. Only the daemon that holds the lease makes changes. If two installations manage different guests of one cluster, each needs its own mapping."""
    standby_wait: Span = timedelta(minutes=10)
    """How long a second daemon waits after the active one has stopped, before it takes over. The minimum is 30s. For a hot standby, the default is also 30s."""
    standby: StandbySettings | None = None
    etcd: EtcdSettings | None = None
    socket: Path | None = None
    """Unix socket for the commands. Default: `/run/qlop/qlop.sock`, or `qlop.sock` beside the journal if `journal` is set."""
    socket_group: str = "qlop-admin"
    """Group that may use the socket and give orders. If the group does not exist, only root and the daemon's user may."""
    notify: NotifySettings = Field(default_factory=NotifySettings)
    secrets: SecretSettings = Field(default_factory=SecretSettings)
    web: WebSettings = Field(default_factory=WebSettings)
    uptime_kuma: UptimeKumaSettings = Field(default_factory=UptimeKumaSettings)
    log: LogSettings = Field(default_factory=LogSettings)
    interval: Interval | None = None
    """Time between two cycles. In each cycle, qlop compares the cluster with the manifests. Default: the value in the `Cluster` manifest."""
    read_smart: bool = True
    """Read the SMART values of all disks once a day, and after each start of qlop or of a node. This wakes sleeping disks. `false` turns it off."""
    own_guest: OwnGuest | None = None
    """VMID of the guest in which the daemon runs. qlop never stops, reboots or disconnects this guest. By default, qlop recognizes the guest by its network cards."""

    @field_validator("standby", "fleet")
    @classmethod
    def _requires_git(cls, section: object, info: ValidationInfo) -> object:
        if section is not None and info.data.get("git", "invalid") is None:
            raise ValueError("git.url is required, so that all daemons have the same manifests")
        return section

    @field_validator("fleet")
    @classmethod
    def _knows_the_server(cls, fleet: FleetSettings | None, info: ValidationInfo) -> object:
        is_ssh = fleet is not None and not fleet.reports_url.startswith(("/", "https:"))
        if is_ssh and (git := info.data.get("git")) and git.known_hosts is None:
            raise ValueError("for SSH, set git.known_hosts")
        return fleet

    @field_validator("standby")
    @classmethod
    def _has_three_tokens(cls, standby: StandbySettings | None, info: ValidationInfo) -> object:
        if standby is not None and "api" in info.data:
            ids = (info.data["api"].token_id, standby.peer_token_id, standby.lease_token_id)
            if len({*ids}) < len(ids) or len({one.partition("!")[0] for one in ids}) > 1:
                raise ValueError(
                    "api.token_id, peer_token_id and lease_token_id must be three different tokens"
                    " of one user; `qlop setup --standby` prints the steps"
                )
        return standby

    @model_validator(mode="after")
    def _keeps_addresses(self) -> Self:
        """Let the sections keep the addresses of their hosts beside the journal."""
        for section in filter(None, (self.api, self.ssh, self.node_ssh, self.etcd, self.standby)):
            section.addresses.file = self.journal.with_name(known_addresses.FILE_NAME)
        hosts = [endpoint.host for endpoint in self.api.endpoints]
        for ssh in filter(None, (self.ssh, self.node_ssh)):
            hosts += ssh.hosts
        if self.etcd is not None:
            hosts += [member.host for member in self.etcd.endpoints]
        self.api.addresses.hosts = tuple(hosts)
        return self

    @property
    def orders_file(self) -> Path:
        """Return the file with the orders."""
        return paths.orders_of(self.journal, self.orders)

    @property
    def lease_file(self) -> Path:
        """Return the lock file of the lease."""
        return self.lease or self.journal.with_name("lease")

    @property
    def socket_file(self) -> Path:
        """Return the path of the Unix socket."""
        return paths.socket_of(self.journal, self.socket)

    @property
    def maintenance_file(self) -> Path:
        """Return the file with the progress of ``qlop maintain``."""
        return paths.maintenance_of(self.journal)

    @property
    def checks_file(self) -> Path:
        """Return the file with the health checks of unmanaged guests."""
        return self.journal.with_name(CHECKS_FILE)

    @property
    def git_directory(self) -> Path:
        """Return the directory for the local copy of the git repository."""
        return self.journal.with_name("git")

    def hosts_of(self, ssh: SshSettings) -> tuple[str, ...]:
        """Return the nodes for an SSH key: its own list, or the hosts of the API."""
        return ssh.hosts or tuple(endpoint.host for endpoint in self.api.endpoints)

    def with_directory(self, directory: Path | None) -> Settings:
        """Return the settings for manifests in ``directory``, if it is not None."""
        if directory is None:
            return self
        return self.model_copy(update={"desired_state": directory, "git": None})
