"""The settings for the web server, notifications and the log."""

from datetime import timedelta
from enum import Enum
from pathlib import Path
from typing import Annotated

from pydantic import (
    BeforeValidator,
    SecretStr,
)

from qlop.adapters.settings.values import (
    DEFAULT_LISTEN_PORT,
    Address,
    HttpsListen,
    Listen,
    Section,
    Span,
    split_list,
)
from qlop.adapters.system import paths
from qlop.model.status.topic import Topic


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


class UptimeKumaSettings(Section):
    """Two push monitors of Uptime Kuma. One shows whether something is down, and one whether qlop runs."""

    url: SecretStr | None = None
    """Push URL of the monitor for outages. Not allowed in the settings file: use the variable, `url_file`, the systemd credential `uptime-kuma-url`, or a file `uptime-kuma-url` beside the settings file."""
    url_file: Path | None = None
    """File with the URL on one line. Other users must not be able to read it."""
    alive_url: SecretStr | None = None
    """Push URL of the monitor for qlop itself. Not allowed in the settings file: use the variable, `alive_url_file`, the systemd credential `uptime-kuma-alive-url`, or a file `uptime-kuma-alive-url` beside the settings file."""
    alive_url_file: Path | None = None
    """File with this URL on one line. Other users must not be able to read it."""
    ca_file: Path | None = None
    """CA certificate of Uptime Kuma, if this machine does not already trust that CA."""
    interval: Span = timedelta(seconds=20)
    """Time between pushes. It must be shorter than the heartbeat interval of the monitors."""
    follow_silences: bool = False
    """Push `up` if [silences](alarms.md#silence-planned-work) cover all outages."""


class WebSettings(Section):
    """The web server of the daemon, and its tokens."""

    listen: Listen = Address(host="127.0.0.1", port=DEFAULT_LISTEN_PORT)
    """Address and port for metrics, health and the status page."""
    https_listen: HttpsListen | None = None
    """Address and port for [the page with HTTPS](install.md#the-page-and-the-metrics), such as `0.0.0.0:9651`. There, all data needs a token, also the metrics."""
    certificate_file: Path = paths.PAGE_CERTIFICATE
    """Certificate for HTTPS, followed by its chain (PEM). qlop loads a renewed one by itself."""
    key_file: Path = paths.PAGE_KEY
    """Key of this certificate, without a password (PEM). The user of the daemon must be able to read it."""
    token: SecretStr | None = None
    """A shared token for qlop's page and HTTP API. With this token, a client can read and start a cycle, but can't give orders. Not allowed in the settings file: use the variable, `token_file`, or the systemd credential `web-token`."""
    token_file: Path | None = None
    """File with the token on one line. Other users must not be able to read it."""
    tokens: Path = paths.TOKENS
    """Directory of the tokens that `qlop token` creates. If any token exists, all requests need one, except for metrics and health."""


class NotifySettings(Section):
    """Notifications by mail, webhook, Telegram and others."""

    urls: SecretStr | None = None
    """The [destinations](monitoring.md#notifications), one URL on each line. Not allowed in the settings file: use the variable, `urls_file`, the systemd credential `notify-urls`, or a file `notify-urls` beside the settings file."""
    urls_file: Path | None = None
    """File with these URLs. Other users must not be able to read it."""
    topics: Annotated[tuple[Topic, ...], BeforeValidator(split_list)] = ()
    """What to report: `outages`, `approvals`, `backups`, `holds`, `daemon`. Default: all."""
    delay: Span = timedelta(minutes=1)
    """How long a problem or a recovery must last before it is reported."""
    group_wait: Span = timedelta(seconds=30)
    """How long to wait for more problems, to send them in one message."""
    page_url: str | None = None
    """Address of qlop's page. qlop adds it to the end of each message."""


class LogSettings(Section):
    """The log of the daemon."""

    format: LogFormat = LogFormat.AUTO
    """`json`, `console`, or `auto`: console on a terminal."""
    level: LogLevel = LogLevel.INFO
    """Minimum level: `debug`, `info`, `warning` or `error`. `debug` adds [each API call, and why each cycle ran](monitoring.md#the-debug-log)."""
    audit_socket: Path = paths.SYSLOG
    """Syslog socket for the [audit trail](monitoring.md#audit-trail). `/dev/null` turns it off."""
