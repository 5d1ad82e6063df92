"""The settings of the daemon, and their validation.

``cli.settings.settings_file`` reads them from a file, from environment variables and from options.
"""

import ipaddress
import re
from datetime import timedelta
from enum import Enum
from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    SecretStr,
    ValidationInfo,
    field_validator,
    model_validator,
)

from qlop import paths
from qlop.model import units
from qlop.model.ids import VmId
from qlop.model.privileges import LEASE_MAPPING

DEFAULT_API_PORT = 8006
DEFAULT_LISTEN_PORT = 9650
SPAN_MIN = timedelta(seconds=1)
"""The minimum interval and timeout. A shorter one probably has the wrong unit."""
INTERVAL_MAX = timedelta(minutes=2)
"""systemd restarts the daemon if no cycle finishes within five minutes."""

FLEET_NAME = r"[a-z0-9][a-z0-9-]{0,62}"
_TOKEN_ID = re.compile(r"[^@!/:\s]+@[A-Za-z][A-Za-z0-9._-]+![A-Za-z][A-Za-z0-9._-]+")
_SCP_URL = re.compile(r"[A-Za-z0-9._-]+@[A-Za-z0-9.-]+:[^\s]+")
"""The short form of SSH: ``git@host:path``."""
_REF = re.compile(
    r"(?!.*(\.\.|//|@\{|\.lock(/|$)))[A-Za-z0-9_][^\s~^:?*\[\\\x00-\x1f\x7f]*(?<![/.])"
)
OWNER_AND_NAME = 2
"""The names in the address of a repository. There may be others before them."""
SPACE = 0x20
"""Smaller codes are control characters."""
_HEX_SHA256 = re.compile(r"[0-9A-F]{64}")


class LogFormat(Enum):
    """The format of log lines. ``AUTO`` is text on a terminal, and JSON otherwise."""

    AUTO = "auto"
    JSON = "json"
    CONSOLE = "console"


class LogLevel(Enum):
    """The minimum level of log lines that are written."""

    DEBUG = "debug"
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"


class Topic(Enum):
    """What a notification is about, the most urgent first."""

    OUTAGES = "outages"
    APPROVALS = "approvals"
    BACKUPS = "backups"
    HOLDS = "holds"
    DAEMON = "daemon"


class Address(BaseModel):
    """A host and a port."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    host: str
    port: int = Field(ge=0, le=65535)

    @property
    def url(self) -> str:
        """Return ``https://host:port``, with IPv6 addresses in brackets."""
        return f"https://{self.authority}"

    @property
    def authority(self) -> str:
        """Return ``host:port``, with IPv6 addresses in brackets."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        """Return whether the address is only for this machine."""
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"


def _parse_endpoint(value: object) -> object:
    if not isinstance(value, str):
        return value
    text = value if "://" in value else f"https://{value}"
    parts = urlsplit(text)
    if parts.scheme != "https":
        raise ValueError(f"{value!r} does not use HTTPS; write https://HOST:8006")
    if not parts.hostname or parts.path.rstrip("/") or parts.query or parts.username:
        raise ValueError(
            f"{value!r} is not a valid endpoint; write https://HOST:8006 and nothing more"
        )
    port = DEFAULT_API_PORT if parts.port is None else parts.port
    return Address(host=parts.hostname, port=port)


def _parse_etcd_endpoint(value: object) -> object:
    if isinstance(value, str) and not re.fullmatch(r"https://[^/@?]+:\d+/?", value):
        raise ValueError(f"{value!r} is not a valid endpoint of etcd; write https://HOST:2379")
    return _parse_endpoint(value)


def _parse_listen(value: object) -> object:
    if not isinstance(value, str):
        return value
    parts = urlsplit(f"//{value}")
    if not parts.hostname or parts.path:
        raise ValueError(f"{value!r} is not a valid listen address; write 127.0.0.1:9650")
    port = DEFAULT_LISTEN_PORT if parts.port is None else parts.port
    return Address(host=parts.hostname, port=port)


def _parse_span(value: object) -> object:
    if not isinstance(value, str):
        raise ValueError(f"{value!r} is not a valid duration; write 30s, 15m or 2h")  # noqa: TRY004
    span = units.parse_span(value)
    if span < SPAN_MIN:
        raise ValueError(f"{value} is too short; the minimum is {units.format_span(SPAN_MIN)}")
    return span


def _split(value: object) -> object:
    return re.split(r"[\s,]+", value.strip()) if isinstance(value, str) else value


def _parse_fingerprint(value: object) -> object:
    digits = str(value).replace(":", "").upper()
    if _HEX_SHA256.fullmatch(digits) is None:
        raise ValueError(
            f"{value!r} is not a valid SHA-256 fingerprint; write 64 hexadecimal"
            " digits, as `openssl x509 -noout -fingerprint -sha256 -in"
            " pve-ssl.pem` prints them"
        )
    return ":".join(digits[i : i + 2] for i in range(0, 64, 2))


def _parse_token_id(value: object) -> object:
    if not isinstance(value, str) or _TOKEN_ID.fullmatch(value) is None:
        raise ValueError(
            f"{value!r} is not a valid token id; write USER@REALM!TOKEN (qlop@pve!daemon)"
        )
    return value


def _parse_interval(value: object) -> object:
    span = _parse_span(value)
    if isinstance(span, timedelta) and span > INTERVAL_MAX:
        raise ValueError(f"{value} is too long; the maximum is {units.format_span(INTERVAL_MAX)}")
    return span


def _parse_git_url(value: object) -> object:
    """Accept HTTPS, SSH and an absolute path. The other ways to reach a repository are not safe."""
    if not isinstance(value, str):
        return value
    if value.startswith("/") or (_SCP_URL.fullmatch(value) and "://" not in value):
        return value
    parts = urlsplit(value)
    if parts.scheme not in {"https", "ssh"} or not parts.hostname:
        raise ValueError(
            f"{parts.scheme or 'this'} is not a valid way to reach a repository; write"
            " https://HOST/PATH, ssh://USER@HOST/PATH or /PATH"
        )
    if parts.password or (parts.scheme == "https" and parts.username):
        raise ValueError(
            "the URL must not contain a user or password, because others can read it;"
            " set git.user and git.token_file"
        )
    return value


def _parse_web_address(value: object) -> object:
    if not isinstance(value, str):
        return value
    parts = urlsplit(value.removesuffix("/").removesuffix(".git"))
    names = [name for name in parts.path.split("/") if name]
    if (
        parts.scheme != "https"
        or not parts.hostname
        or parts.username
        or len(names) < OWNER_AND_NAME
    ):
        raise ValueError(
            f"{value!r} is not the address of a repository; write https://HOST/OWNER/NAME"
        )
    return parts.geturl()


def _parse_ref(value: object) -> object:
    if isinstance(value, str) and not _REF.fullmatch(value):
        raise ValueError(f"{value!r} is not a valid name of a branch or tag")
    return value


def _parse_directory(value: object) -> object:
    """Return a path inside a repository in its shortest form."""
    if not isinstance(value, str):
        return value
    parts = [part for part in value.split("/") if part not in {"", "."}]
    if value.startswith("/") or ".." in parts or any(ord(letter) < SPACE for letter in value):
        raise ValueError(f"{value!r} is not a directory in the repository; write desired-state")
    return "/".join(parts)


Endpoint = Annotated[Address, BeforeValidator(_parse_endpoint)]
EtcdEndpoint = Annotated[Address, BeforeValidator(_parse_etcd_endpoint)]
Listen = Annotated[Address, BeforeValidator(_parse_listen)]
Span = Annotated[timedelta, BeforeValidator(_parse_span)]
Interval = Annotated[timedelta, BeforeValidator(_parse_interval)]
Fingerprint = Annotated[str, BeforeValidator(_parse_fingerprint)]
OwnGuest = Annotated[VmId, Field(ge=100, le=999_999_999)]
TokenId = Annotated[str, BeforeValidator(_parse_token_id)]
FleetName = Annotated[str, Field(pattern=f"^{FLEET_NAME}$")]
GitUrl = Annotated[str, BeforeValidator(_parse_git_url)]
GitRef = Annotated[str, BeforeValidator(_parse_ref)]
GitDirectory = Annotated[str, BeforeValidator(_parse_directory)]


class _Section(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", use_attribute_docstrings=True)


class ApiSettings(_Section):
    """The PVE API.

    Without ``ca_file`` and ``fingerprints``, qlop trusts the CAs of the system. Certificates are
    always verified.
    """

    endpoints: Annotated[tuple[Endpoint, ...], BeforeValidator(_split)] = Field(min_length=1)
    """API endpoints of the nodes, each as `https://HOST:8006`. If one is down or has no quorum, qlop uses the next one."""
    token_id: TokenId
    """The API token, `USER@REALM!TOKEN`."""
    token_secret: SecretStr
    """Secret of the token. Not allowed in the settings file: use the variable, `token_secret_file`, the systemd credential `api-token`, or a file `api-token` beside the settings file."""
    token_secret_file: Path | None = None
    """File with the secret on one line. Other users must not be able to read it."""
    ca_file: Path | None = None
    """CA certificate of the cluster: a copy of `/etc/pve/pve-root-ca.pem`."""
    fingerprints: Annotated[tuple[Fingerprint, ...], BeforeValidator(_split)] = ()
    """SHA-256 fingerprints of the nodes' certificates, instead of `ca_file`."""
    timeout: Span = timedelta(seconds=30)
    """Timeout of an API call. PVE's own timeout for other nodes is 30s."""


class SshSettings(_Section):
    """An SSH key that can only read the versions of all configurations, to notice every change."""

    hosts: Annotated[tuple[str, ...], BeforeValidator(_split)] = ()
    """Nodes to connect to. Default: the hosts of `api.endpoints`."""
    port: int = Field(default=22, ge=1, le=65535)
    """SSH port of the nodes."""
    user: str = "qlop-read"
    """User on the nodes."""
    key_file: Path
    """The private key."""
    known_hosts: Path
    """File with the host keys of the nodes. Nodes without a key are not used."""


class NodeSshSettings(SshSettings):
    """An SSH key that can only run qlop's script for the [maintenance of nodes](drain.md#the-ssh-key)."""

    user: str = "root"
    """User on the nodes."""


class GuestSshSettings(_Section):
    """How to run commands in guests."""

    port: int = Field(default=22, ge=1, le=65535)
    """SSH port of the guests."""
    user: str = "qlop"
    """User in the guests."""
    key_file: Path
    """The private key, without a passphrase."""
    known_hosts: Path
    """File with the host keys of the guests. qlop does not log in to guests without a key here."""


class ProbeSshSettings(_Section):
    """How to log in to the SSH servers from which firewall rules are probed."""

    user: str = "qlop"
    """User on these servers. It needs port forwarding, but no shell."""
    key_file: Path
    """The private key, without a passphrase."""
    known_hosts: Path
    """File with the host keys of these servers."""


class SimulatedNetworkSettings(_Section):
    """The way to simulated guests. `qlop demo` sets this, so that no check reaches a real machine."""

    socket: Path
    """Unix socket of the simulator, for health checks and probes."""
    address: str
    """Address of qlop in the simulated network."""


class DumpSettings(_Section):
    """How to test database dumps, and how to reach them on other machines."""

    key_file: Path
    """Private key of age for `recipients.test` of the DatabaseDump manifests. Other users must not be able to read it."""
    sftp_key_file: Path | None = None
    """SSH key for destinations with `sftp`. Default: `guest_ssh.key_file`."""
    sftp_known_hosts: Path | None = None
    """File with the host keys of these destinations. Default: `guest_ssh.known_hosts`."""


class GitSettings(_Section):
    """A git repository with the manifests, instead of `desired_state`."""

    url: GitUrl
    """The repository: `https://HOST/PATH`, `ssh://USER@HOST/PATH`, `USER@HOST:PATH`, or a path on this machine."""
    branch: GitRef = "main"
    """The branch to follow."""
    tag: GitRef | None = None
    """The tag to follow, instead of a branch."""
    path: GitDirectory | None = None
    """Directory of the manifests in the repository. Default: the whole repository."""
    interval: Span = timedelta(minutes=1)
    """How often to ask for new commits. A webhook is faster."""
    user: str = "git"
    """User for HTTPS. Most servers accept every name with a token."""
    token: SecretStr | None = None
    """Token for HTTPS, with the right to read. Not allowed in the settings file: use the variable, `token_file`, or the systemd credential `git-token`."""
    token_file: Path | None = None
    """File with the token on one line. Other users must not be able to read it."""
    ca_file: Path | None = None
    """CA certificate of the server, if it is not one of the system."""
    key_file: Path | None = None
    """Private key for SSH, without a passphrase."""
    known_hosts: Path | None = None
    """File with the host key of the server. Required for SSH."""
    signers: Path | None = None
    """File with the keys of people who may sign commits (`man ssh-keygen`, ALLOWED SIGNERS). If set, commits without a valid signature are refused."""
    webhook_secret: SecretStr | None = None
    """Secret of the webhook `/webhook/git`. Not allowed in the settings file: use the variable, `webhook_secret_file`, or the systemd credential `git-webhook-secret`."""
    webhook_secret_file: Path | None = None
    """File with this secret on one line. Other users must not be able to read it."""

    comments_url: Annotated[str, BeforeValidator(_parse_web_address)] | None = None
    """Address of the repository in a browser, `https://HOST/OWNER/NAME`, on Forgejo or Gitea. If set, qlop comments on pull requests."""
    comments_token: SecretStr | None = None
    """Token that may read the repository and write comments. Not allowed in the settings file: use the variable, `comments_token_file`, or the systemd credential `git-comments-token`."""
    comments_token_file: Path | None = None
    """File with this token on one line. Other users must not be able to read it."""

    @property
    def is_ssh(self) -> bool:
        """Return whether the repository is reached over SSH."""
        return not self.url.startswith(("/", "https:"))

    @property
    def ref(self) -> str:
        """Return the full name of the branch or tag."""
        return f"refs/tags/{self.tag}" if self.tag else f"refs/heads/{self.branch}"

    @property
    def ref_text(self) -> str:
        """Return the branch or tag for messages."""
        return f"tag {self.tag}" if self.tag else f"branch {self.branch}"

    @model_validator(mode="after")
    def _is_complete(self) -> "GitSettings":
        if self.is_ssh and (self.key_file is None or self.known_hosts is None):
            raise ValueError("for SSH, set git.key_file and git.known_hosts")
        if self.comments_url is not None and self.comments_token is None:
            raise ValueError("for comments, set git.comments_token_file")
        return self


class FleetSettings(_Section):
    """This cluster among [many that share a repository](fleet.md)."""

    name: FleetName
    """Name of this cluster in the [fleet](fleet.md), in lower case."""
    after: Annotated[tuple[FleetName, ...], BeforeValidator(_split)] = ()
    """Clusters of the ring before. A commit is used only after it has passed in all of them."""
    soak: Span = timedelta(minutes=15)
    """How long a commit must work in this cluster before it has passed."""
    reports_url: GitUrl
    """The git repository to which all clusters push their reports. SSH uses `git.known_hosts`. HTTPS uses `git.token`, on the same server."""
    key_file: Path
    """Private SSH key of this cluster, without a passphrase. It signs the reports, and logs in to their repository."""
    signers: Path
    """File with one line for each cluster: its name, and its public key."""

    @model_validator(mode="after")
    def _is_not_after_itself(self) -> "FleetSettings":
        if self.name in self.after:
            raise ValueError(f"{self.name} would wait for itself; remove it from fleet.after")
        return self


class StandbySettings(_Section):
    """The other daemon of a [hot standby](standby.md)."""

    peer: Listen
    """`HOST:PORT` of the other daemon, as in its `web.listen`."""
    peer_token_id: TokenId
    """`api.token_id` of the other daemon. The active daemon expires this token."""
    lease_token_id: TokenId
    """The API token with which both daemons hold the lease. It needs `User.Modify`, so it [can replace all tokens of its user](standby.md#the-privilege)."""
    lease_token_secret: SecretStr
    """Secret of this token. Not allowed in the settings file: use the variable, `lease_token_secret_file`, the systemd credential `lease-token`, or a file `lease-token` beside the settings file."""
    lease_token_secret_file: Path | None = None
    """File with this secret on one line. Other users must not be able to read it."""


class EtcdSettings(_Section):
    """An etcd cluster for the lease, instead of the directory mapping in PVE."""

    endpoints: Annotated[tuple[EtcdEndpoint, ...], BeforeValidator(_split)] = Field(min_length=1)
    """Members of an etcd cluster [for the lease](high-availability.md#the-lease-in-etcd), each as `https://HOST:2379`."""
    key: str = Field(min_length=1)
    """Key of the lease, such as `/qlop/hospital`. Each PVE cluster needs its own."""
    ca_file: Path | None = None
    """CA certificate of etcd, if it is not one of the system."""
    cert_file: Path | None = None
    """Client certificate, if etcd requires one."""
    key_file: Path | None = None
    """Private key of this certificate, without a passphrase."""
    user: str = "qlop"
    """User in etcd. Only used with a password."""
    password: SecretStr | None = None
    """Password of the user. Not allowed in the settings file: use the variable, `password_file`, the systemd credential `etcd-password`, or a file `etcd-password` beside the settings file."""
    password_file: Path | None = None
    """File with the password on one line. Other users must not be able to read it."""


class UptimeKumaSettings(_Section):
    """A push monitor of Uptime Kuma, which shows whether something is down."""

    url: SecretStr | None = None
    """Push URL of the monitor. Not allowed in the settings file: use the variable, `url_file`, the systemd credential `uptime-kuma-url`, or a file `uptime-kuma-url` beside the settings file."""
    url_file: Path | None = None
    """File with the URL on one line. Other users must not be able to read it."""
    ca_file: Path | None = None
    """CA certificate of Uptime Kuma, if it is not one of the system."""
    interval: Span = timedelta(seconds=20)
    """Time between pushes. It must be shorter than the heartbeat interval of the monitor."""


class WebSettings(_Section):
    """The web server of the daemon, and its tokens."""

    listen: Listen = Address(host="127.0.0.1", port=DEFAULT_LISTEN_PORT)
    """Address and port for metrics, health and the status page."""
    token: SecretStr | None = None
    """Token without a name. It allows reading and starting a cycle, but no orders. Not allowed in the settings file: use the variable, `token_file`, or the systemd credential `web-token`."""
    token_file: Path | None = None
    """File with the token on one line. Other users must not be able to read it."""
    tokens: Path = paths.TOKENS
    """Directory of the tokens that `qlop token` creates. If any token exists, all requests need one, except for metrics and health."""


class SecretSettings(_Section):
    """The secrets that manifests use."""

    key: SecretStr | None = None
    """Private keys of age for the files `secrets/NAME.age`, one on each line. Not allowed in the settings file: use the variable, `key_file`, the systemd credential `age-key`, or a file `age-key` beside the settings file."""
    key_file: Path | None = None
    """File with these keys. Other users must not be able to read it."""
    directory: Path = paths.SECRETS
    """Directory with one file for each `localSecret`. A systemd credential `secret_NAME` replaces the file `NAME`."""


class NotifySettings(_Section):
    """Notifications by mail, webhook, Telegram and others."""

    urls: SecretStr | None = None
    """The [destinations](notifications.md), one URL on each line. Not allowed in the settings file: use the variable, `urls_file`, the systemd credential `notify-urls`, or a file `notify-urls` beside the settings file."""
    urls_file: Path | None = None
    """File with these URLs. Other users must not be able to read it."""
    topics: Annotated[tuple[Topic, ...], BeforeValidator(_split)] = ()
    """What to report: `outages`, `approvals`, `backups`, `holds`, `daemon`. Default: all."""
    delay: Span = timedelta(minutes=1)
    """How long a problem or a recovery must last before it is reported."""
    group_wait: Span = timedelta(seconds=30)
    """How long to wait for more problems, to send them in one message."""
    page_url: str | None = None
    """Address of qlop's page, for the end of each message."""


class LogSettings(_Section):
    """The log."""

    format: LogFormat = LogFormat.AUTO
    """`json`, `console`, or `auto`: console on a terminal."""
    level: LogLevel = LogLevel.INFO
    """Minimum level: `debug`, `info`, `warning` or `error`."""
    audit_socket: Path = paths.SYSLOG
    """Syslog socket for the [audit trail](audit-trail.md). `/dev/null` turns it off."""


class Settings(_Section):
    """All settings of the daemon."""

    api: ApiSettings
    ssh: SshSettings | None = None
    node_ssh: NodeSshSettings | None = None
    probe_ssh: ProbeSshSettings | None = None
    """For [probes](access.md#probes) from SSH servers."""
    guest_ssh: GuestSshSettings | None = None
    dumps: DumpSettings | None = None
    simulated_network: SimulatedNetworkSettings | None = None
    desired_state: Path = paths.DESIRED_STATE
    """Directory of the manifests. Not used if `git.url` is set."""
    git: GitSettings | None = None
    fleet: FleetSettings | None = None
    journal: Path = paths.JOURNAL
    """Record of all actions. Do not delete it: qlop needs it after a restart."""
    orders: Path | None = None
    """File with the orders of people (`qlop approve`, `qlop freeze`). Default: `orders.sqlite3` beside the journal. Everybody who can write it can give orders."""
    lease: Path | None = None
    """Lock file. Of several daemons on this machine, only the one with the lock makes changes. Default: `lease` beside the journal."""
    lease_mapping: str = Field(default=LEASE_MAPPING, pattern=r"^[A-Za-z][A-Za-z0-9_-]+$")
    """Directory mapping in PVE with the lease. Installations that manage different guests of one cluster need different ones."""
    standby_wait: Span = timedelta(minutes=10)
    """How long a second daemon waits after the active one has stopped, before it takes over. It waits at least 30s, which is the default of a hot standby."""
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
    """Time between cycles. Default: the value in the `Cluster` manifest."""
    own_guest: OwnGuest | None = None
    """VMID of the guest in which the daemon runs. qlop never stops, reboots or disconnects this guest. Default: found by its network cards."""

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
    def git_directory(self) -> Path:
        """Return the directory for the local copy of the git repository."""
        return self.journal.with_name("git")

    def with_directory(self, directory: Path | None) -> "Settings":
        """Return the settings for manifests in ``directory``, if it is not None."""
        if directory is None:
            return self
        return self.model_copy(update={"desired_state": directory, "git": None})
