"""Answer ``apt-get``. A machine can install the packages that its host has."""

import os
import subprocess
from collections.abc import Sequence
from pathlib import Path

from pvesim.real.inside.systemctl import Answer, Services

SERVERS = ("haproxy", "keepalived", "mariadb-server", "nginx")
"""Packages that a new machine lacks. As in Debian, the installation starts their services."""
STATUS = "var/lib/dpkg/status"
HOST_STATUS = "var/lib/dpkg/status-of-host"
_POLICY = "/usr/sbin/policy-rc.d"
_MARIADB = """
id mysql || useradd --system mysql
install -d -o mysql /var/lib/mysql
mariadb-install-db --user=mysql --datadir=/var/lib/mysql --skip-test-db --innodb-log-file-size=4M
cat > /usr/lib/systemd/system/mariadb.service <<END
[Service]
Type=notify
User=mysql
RuntimeDirectory=mysqld
ExecStart=/usr/sbin/mariadbd --datadir=/var/lib/mysql --innodb-log-file-size=4M
[Install]
WantedBy=multi-user.target
END
"""
"""What ``mariadb-server`` adds to ``mariadb-server-core``. The host needs only the latter."""


def packages(file: Path) -> dict[str, str]:
    """Return the entries of the installed packages in a status file of dpkg, by name."""
    entries = file.read_text(encoding="utf-8").split("\n\n")
    return {
        entry.split(None, 2)[1]: f"{entry}\n\n" for entry in entries if "ok installed" in entry
    }


def apt_get(services: Services, arguments: Sequence[str]) -> Answer:
    """Run ``apt-get``. Only ``install`` has an effect."""
    words = [
        word.partition("=")[0]
        for before, word in zip(["", *arguments], arguments, strict=False)
        if not word.startswith("-") and before not in {"-o", "-t"}
    ]
    status = Path("/", STATUS)
    available, installed = packages(Path("/", HOST_STATUS)), packages(status)
    if core := available.get("mariadb-server-core"):
        available["mariadb-server"] = core.replace("-core", "", 1)
    new = [name for name in words[1:] if words[0] == "install" and name not in installed]
    if unknown := [name for name in new if name not in available]:
        return 100, "", "".join(f"E: Unable to locate package {name}\n" for name in unknown)
    summary = f"0 upgraded, {len(new)} newly installed, 0 to remove and 0 not upgraded.\n"
    if {"-s", "--simulate", "--dry-run"} & set(arguments):
        return 0, summary, ""
    for name in new:
        with status.open("a", encoding="utf-8") as stream:
            stream.write(available[name])
        if name == "mariadb-server":
            subprocess.run(["sh", "-ec", _MARIADB], capture_output=True, check=True)
        unit = "mariadb" if name == "mariadb-server" else name
        services.systemctl(["enable", unit])
        if not os.access(_POLICY, os.X_OK) or subprocess.call([_POLICY, unit, "start"]) != 101:
            services.systemctl(["start", unit])
    return 0, summary, ""
