"""The daemon measures real copies with k6, and a change that makes nginx slow is not made."""

from pathlib import Path

import pytest

from pvesim import cluster_spec
from tests.e2e.served import run_daemon, wait_until
from tests.features.load_tests.declared import install_k6
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.guides.test_copies import CLUSTER, NETWORK
from tests.real_guests.real_site import real_site, vm

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # restores guests

RUNNER = 'agent: 1, ipconfig0: "ip=10.10.99.2/24", ide2: "local-lvm:cloudinit",'
PATH = "/etc/nginx/conf.d/limit.conf"
LIMIT = "limit_req_zone $host zone=all:1m rate=1r/s; limit_req zone=all;"


def web(files: str = "") -> str:
    check = "[{tcp: {port: 80}, interval: 1s, timeout: 1s, successes: 1}]"
    return vm(
        "web",
        "10.10.20.11/24",
        cloudInit="{}",
        health=check,
        loadTest="{users: 5, duration: 1s}",
        files=files,
    )


@pytest.mark.guide("load-balancer.md#load-tests")
def test_change_that_fails_under_load_never_reaches_the_guest(
    guide: Guide, tmp_path: Path
) -> None:
    with real_site(tmp_path, cluster_spec.load(CLUSTER.replace("agent: 1,", RUNNER))) as real:
        site, shell = real.site, Shell(directory=tmp_path, environment=real.site.environment)
        site.declare(NETWORK, web())
        with run_daemon(site) as daemon:
            install_k6(real.guest("runner"))
            guest = real.guest("web")
            guest.write("/var/www/html/index.html", "hello")
            guest.sh("apt-get install -y nginx")
            site.do("backup 10000 nas")
            wait_until(daemon.is_converged, why=daemon.log)

            site.declare(NETWORK, web(f"[{{path: {PATH}, content: '{LIMIT}', reload: nginx}}]"))
            wait_until(lambda: "waits for its load test" in daemon.log(), why=daemon.log)
            table = guide.run(shell, code=1)

            assert guide.run(shell, code=1) in table
            assert daemon.metric("qlop_load_tests_failed") == 1
            assert "has failed: missed http_req_failed rate<0.01" in table
            assert "without the change" in table
            assert table.count("requests/s") == 2
            wait_until(lambda: 9900 not in site.cluster.world.guests, why=daemon.log)
        assert guest.run(["test", "-e", PATH]).status == 1
        assert "k6" not in guest.read("/var/log/nginx/access.log")
