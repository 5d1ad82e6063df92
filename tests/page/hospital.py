"""A simulated hospital with twelve running guests, its daemon, and tokens for two people."""

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path

from qlop.model.cluster.privileges import LEASE_FREE, LEASE_MAP, LEASE_MAPPING
from tests.e2e.served import (
    PREAMBLE,
    Daemon,
    Site,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)

GUESTS = {
    "simrs": ("pve1", 4),
    "registration": ("pve1", 2),
    "pharmacy": ("pve1", 2),
    "queue-display": ("pve1", 1),
    "simrs-db": ("pve2", 8),
    "radiology": ("pve2", 4),
    "billing": ("pve2", 2),
    "documents": ("pve2", 2),
    "intranet": ("pve2", 1),
    "laboratory": ("pve3", 4),
    "bpjs-bridge": ("pve3", 2),
    "assets": ("pve3", 2),
}
"""The node of each guest, and its memory in GiB."""
VMIDS = {name: 10_000 + number for number, name in enumerate(GUESTS)}
BACKUP_HOUR = (datetime.now(UTC).hour + 18) % 24
"""No backup starts during a test."""
UPTIME_S = 2 * 86_400


@dataclass(frozen=True, slots=True, kw_only=True)
class Hospital:
    site: Site
    daemon: Daemon
    operator: str
    reader: str

    @property
    def url(self) -> str:
        """Return the page's address. It is not localhost, which browsers treat like HTTPS."""
        return f"http://qlop.test:{self.daemon.port}/"


def declare(site: Site, **memory_gib: int) -> None:
    """Write the manifests, with another size of memory for some guests."""
    services = (
        service(
            name,
            power="running",
            memory=f"{memory_gib.get(name, gib)}GiB",
            disks="[{slot: scsi0, storage: nas, format: qcow2, size: 32GiB}]",
            agent="true",
            changes="{writeAhead: true}",
            health="[{agent: true, interval: 2s, timeout: 2s, failures: 2, startPeriod: 10s}]",
            backup=f"{{schedule: '{BACKUP_HOUR:02}:30', storage: backups}}",
        )
        for name, (_, gib) in GUESTS.items()
    )
    site.desired.mkdir(exist_ok=True)
    new = site.home / "all.yaml"
    cluster = PREAMBLE.replace("policy: {", "policy: {timezone: Asia/Jakarta, ")
    new.write_text(cluster + "".join(services))
    new.replace(site.desired / "all.yaml")


@contextlib.contextmanager
def running_hospital(home: Path) -> Iterator[Hospital]:
    """Run the cluster and the daemon. All guests match their manifests and have a backup."""
    disk = "nas:32,format=qcow2"
    guests = (
        replace(
            managed_vm(name, VMIDS[name], memory=str(gib * 1024), agent="1", scsi0=disk),
            node=node,
            running=True,
            used_gib=5 + 2 * gib,
        )
        for name, (node, gib) in GUESTS.items()
    )
    cluster = spec(*guests)
    nas = next(one for one in cluster.storages if one.name == "nas")
    backups = replace(nas, name="backups", content=("backup",), options={})
    cluster = replace(cluster, storages=(*cluster.storages, backups))
    with serve_site(home, cluster, speed=10) as site:
        lease = {"map": LEASE_MAP, "description": LEASE_FREE}
        site.cluster.world.mappings["dir"] = {LEASE_MAPPING: lease}
        for vmid in VMIDS.values():
            site.do(f"backup {vmid} backups age=0.2")
            run = site.cluster.world.guests[vmid].run
            assert run is not None
            run.started_at -= UPTIME_S
        declare(site)
        site.confirm_missing()
        site.environment["QLOP_WEB_TOKENS"] = str(home / "tokens")
        operator = site.qlop("token", "ani", "--operate").stdout.strip()
        reader = site.qlop("token", "director").stdout.strip()
        with run_daemon(site, QLOP_LOG_LEVEL="info") as daemon:
            wait_until(lambda: "12/12 guests match" in _status(site, daemon), why=daemon.log)
            yield Hospital(site=site, daemon=daemon, operator=operator, reader=reader)


def _status(site: Site, daemon: Daemon) -> str:
    return site.qlop("status").stdout if daemon.answers() else ""
