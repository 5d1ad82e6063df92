"""The daemon creates a real guest. This is also the example for tests with real programs."""

import subprocess
from pathlib import Path

import pytest

from tests.e2e.served import run_daemon, wait_until
from tests.real_guests.real_site import real_site, vm

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_new_guest_answers_at_the_address_of_its_manifest(tmp_path: Path) -> None:
    with real_site(tmp_path) as real:
        ward = real.network.add_machine("ward", "10.10.60.5/24")
        key = ward.sh("ssh-keygen -qt ed25519 -N '' -f /root/key; cat /root/key.pub").strip()
        account = f"{{user: admin, sshKeys: ['{key}']}}"
        real.site.declare(vm("web", "10.10.20.11/24", cloudInit=account))
        with run_daemon(real.site) as daemon:
            wait_until(daemon.is_converged, why=daemon.log)
        web = real.guest("web")
        web.write("/var/www/html/index.html", "hello")
        web.sh("apt-get install -y nginx")
        ward.write("/root/.ssh/known_hosts", f"10.10.20.11 {web.host_key}\n")

        assert ward.sh("ssh -i /root/key admin@10.10.20.11 sudo hostname") == "web\n"
        assert ward.sh("curl -sS 10.10.20.11") == "hello"
        assert subprocess.check_output(["curl", "-s", "--noproxy", "*", "10.10.20.11"]) == b"hello"
        clients = web.sh("systemctl stop nginx; cut -d' ' -f1 /var/log/nginx/access.log")
        assert clients.split() == ["10.10.60.5", real.network.address]
