"""The packaged service serves HTTPS, and follows a renewal from inside its sandbox."""

import pytest

from tests.e2e.served import wait_until
from tests.packaging.machine import HAS_SYSTEMD
from tests.packaging.test_tutorial import set_up

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds and installs the package
    pytest.mark.timeout(900),
]
ISSUE = """
mkdir -p -m 700 /etc/letsencrypt/{live,archive}
mkdir -p /etc/letsencrypt/{live,archive}/qlop.example.org
cd /etc/letsencrypt/archive/qlop.example.org
openssl req -config /dev/null -x509 -newkey rsa:2048 -noenc -subj /CN=localhost -days 90 \\
    -addext subjectAltName=DNS:localhost -keyout privkey$n.pem -out fullchain$n.pem
chgrp --reference privkey1.pem privkey$n.pem; chmod --reference privkey1.pem privkey$n.pem
for name in privkey fullchain; do ln -sf $PWD/$name$n.pem ../../live/qlop.example.org/$name.pem; done
"""
LIVE = "/etc/letsencrypt/live/qlop.example.org"
WATCH = """
mkdir -p /etc/systemd/system/qlop.service.d
printf '[Service]\\nExecStart=\\nExecStart=qlop run --watch\\n' > /etc/systemd/system/qlop.service.d/watch.conf
"""


@pytest.mark.guide("install.md", "Your own certificate")
def test_service_uses_the_certificate_of_setup_and_then_that_of_certbot(guide, machine, node):
    allow = guide.take("chgrp qlop")
    if not HAS_SYSTEMD:
        pytest.skip("only root can boot systemd")

    def answers(trusted):
        curl = f"curl -s -o /dev/null -w '%{{http_code}}' --cacert {trusted} -u :$(cat token)"
        return machine.run(f"{curl} https://localhost:9651/status", code=None) == "200"

    machine.run("apt install ./dist/qlop_*.deb")
    set_up(machine, "qlop setup pve1", node)
    said = machine.run("umask 077; qlop setup --https; qlop token ani > token; qlop doctor")
    shown = machine.run(
        "openssl s_client -connect 127.0.0.1:9651 2>&1 | openssl x509 -noout -fingerprint -sha256"
    )
    assert said.count(shown.partition("=")[2].strip()) == 3
    assert answers("/etc/qlop/page-certificate.pem")
    machine.run("curl --fail http://127.0.0.1:9650/metrics")

    machine.run(f"{WATCH}systemctl daemon-reload; n=1{ISSUE}")
    for old, new in (("page-certificate", "fullchain"), ("page-key", "privkey")):
        machine.run(f"sed -i s,/etc/qlop/{old},{LIVE}/{new}, /etc/qlop/qlop.yaml")
    assert "Permission denied" in machine.run("qlop setup --https", code=1)
    assert "Permission denied" in machine.run("qlop doctor", code=1)
    for step in (allow, f"n=2{ISSUE}"):
        machine.run(step)
        wait_until(lambda: answers(f"{LIVE}/fullchain.pem"), why=machine.log)
