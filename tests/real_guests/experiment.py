"""Let users of k6 work with three replicas behind HAProxy, while the daemon changes the guests."""

import contextlib
import json
import subprocess
import sys
import threading
import time
import uuid
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from pvesim.cluster_spec import Timing
from tests.e2e.served import ROOT, Daemon, run_daemon, spec, wait, wait_until
from tests.features.balancer.published_site import ADDRESS, BALANCER
from tests.real_guests.real_site import RealSite, real_site, vm

USERS = 50
REPLICAS = ("simrs-1", "simrs-2", "simrs-3")
BALANCED = f"http://{ADDRESS}"
DIRECT = "http://10.10.20.11:8080"
_APPLICATION = ROOT / "desired-state" / "provision" / "web"
_TIMEOUT_S = 240.0
_TIMING = Timing(
    start_s=0.2,
    stop_s=0.1,
    boot_s=0.3,
    guest_shutdown_s=0.1,
    copy_s_per_gib=0.05,
    migrate_s=1,
    linked_clone_s=0.2,
    allocate_s=0.1,
    push_s=2,
)
"""Short tasks instead of a faster clock: qlop recognizes a reboot by the uptime."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A request as its user saw it. Only a POST has a ``patient``, and each has another one."""

    user: int
    began: float
    patient: str
    works: bool
    waiting_ms: float
    duration_ms: float


@dataclass(frozen=True, slots=True, kw_only=True)
class Losses:
    """The requests of the users, compared with the disks of the replicas."""

    failed_reads: int = 0
    failed_posts: int = 0
    failed_but_saved: int = 0
    """A repetition would have doubled these."""
    confirmed_but_missing: int = 0
    doubled: int = 0


@contextlib.contextmanager
def users(url: str) -> Iterator[list[Request]]:
    """Run k6 around the block. Afterwards the list has each request that began during the block."""
    command = [f"{sys.prefix}/bin/k6", "run", "--no-usage-report", "--address=", "--quiet"]
    command += ["--log-format=raw", f"--vus={USERS}", "--duration=10m", "users.js"]
    requests: list[Request] = []

    def wait_for_all_users() -> None:
        now = time.time()
        wait_until(lambda: len({one.user for one in requests if one.began > now}) == USERS)

    with subprocess.Popen(
        command,
        cwd=Path(__file__).parent,
        env={"URL": url, "RUN": uuid.uuid4().hex},
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    ) as k6:
        assert k6.stderr is not None
        logged = (Request(**json.loads(line)) for line in k6.stderr if line.startswith(b"{"))
        reader = threading.Thread(target=requests.extend, args=(logged,))
        reader.start()
        try:
            wait_for_all_users()
            yield requests
            wait_for_all_users()
        finally:
            k6.kill()
            reader.join()


@dataclass(frozen=True, slots=True, kw_only=True)
class Experiment:
    """The running site."""

    real: RealSite
    daemon: Daemon

    def roll_out(self) -> None:
        """Give all replicas another core, for which each has to reboot."""
        before = {None, *map(self.real.guest, REPLICAS)}
        _declare(self.real, cores=3)
        wait_until(
            lambda: before.isdisjoint(map(self.real.guests.machine, REPLICAS)),
            within_s=_TIMEOUT_S,
            why=self._status,
        )
        self.settle()

    def drain_node(self) -> None:
        """Drain the node with the balancer and one replica."""
        guests = {one.config["name"]: one for one in self.real.site.cluster.world.guests.values()}
        node = guests["lb"].node
        assert node in {guests[name].node for name in REPLICAS}
        done = self.real.site.qlop("drain", node)
        assert done.returncode == 0, done
        assert node not in {guests[name].node for name in ("lb", *REPLICAS)}
        self.settle()

    def kill_replica(self) -> None:
        """Cut the power of a replica just after it has saved a visit. qlop starts it again."""
        machine = self.real.guest("simrs-2")
        machine.sh(
            "app=$(systemctl show --value -p MainPID app); cd /var/lib/app; old=$(wc -c visits)\n"
            'while test "$old" = "$(wc -c visits)"; do sleep 0.02; done; kill -STOP $app'
        )
        guests = self.real.site.cluster.world.guests.values()
        vmid = next(one.vmid for one in guests if one.config["name"] == machine.name)
        self.real.site.do(f"guest {vmid} stop")
        wait_until(lambda: self.real.guest(machine.name) is not machine)
        self.settle()

    def losses(self, requests: list[Request]) -> Losses:
        """Compare requests with the visits that the replicas have saved."""
        saved = Counter(
            patient
            for name in REPLICAS
            for patient in self.real.guest(name).sh("cat /var/lib/app/visits || true").split()
        )
        posts = [one for one in requests if one.patient]
        return Losses(
            failed_reads=sum(not one.works and not one.patient for one in requests),
            failed_posts=sum(not one.works for one in posts),
            failed_but_saved=sum(not one.works and one.patient in saved for one in posts),
            confirmed_but_missing=sum(one.works and one.patient not in saved for one in posts),
            doubled=sum(saved[one.patient] > 1 for one in posts),
        )

    def metric(self, name: str) -> float:
        """Return a metric of HAProxy, -1 if it does not exist."""
        page = self.real.guest("lb").sh("curl -s 127.0.0.1:8404/metrics || true")
        values = dict(line.rpartition(" ")[::2] for line in page.splitlines())
        return float(values.get(name, -1))

    def settle(self) -> None:
        """Wait until the daemon has nothing to do, and the balancer uses all replicas."""

        def is_settled() -> bool:
            wait(0.2)  # The questions would disturb the measurement.
            active = 'haproxy_backend_active_servers{proxy="simrs"}'
            return self.daemon.is_converged() and self.metric(active) == len(REPLICAS)

        wait_until(is_settled, within_s=_TIMEOUT_S, why=self._status)

    def _status(self) -> str:
        return self.real.site.qlop("status").stdout


@contextlib.contextmanager
def experiment(home: Path) -> Iterator[Experiment]:
    """Create the guests, with the application of the example hospital."""
    with real_site(home, spec(timing=_TIMING), speed=1) as real:
        _declare(real, cores=2)
        with run_daemon(real.site) as daemon:
            for web in map(real.guest, REPLICAS):
                for path in ("/opt/app.py", "/etc/systemd/system/app.service"):
                    web.write(path, (_APPLICATION / Path(path).name).read_bytes())
                web.sh("systemctl enable --now app")
            running = Experiment(real=real, daemon=daemon)
            running.settle()
            yield running


def _declare(real: RealSite, *, cores: int) -> None:
    simrs = vm(
        "simrs",
        "10.10.20.1{index}/24",
        replicas=str(len(REPLICAS)),
        cpu=f"{{cores: {cores}}}",
        cloudInit="{user: admin}",
        placement="{spread: true}",
        health="[{http: {port: 8080}, interval: 1s, timeout: 1s}]",
        publish="{port: 8080}",
        changes="{impact: {reboot: do}}",
    )
    real.site.declare(simrs, BALANCER)
