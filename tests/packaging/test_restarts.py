"""The real systemd restarts a daemon that loops or can't start, and a person hears of it once."""

import pytest

from pvesim.cluster_spec import DEFAULT_TOKEN
from tests.e2e import served
from tests.e2e.served import wait_until
from tests.packaging.machine import HAS_SYSTEMD
from tests.packaging.test_watcher import received  # noqa: F401 - a fixture

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds and installs the package
    pytest.mark.timeout(900),
    pytest.mark.skipif(not HAS_SYSTEMD, reason="only the real systemd has a watchdog"),
]
RESTART = "has failed, and starts again"
CODE = "/usr/lib/qlop/lib/python3*/site-packages/qlop"
TOKEN_ID, _, SECRET = DEFAULT_TOKEN.partition("=")
INSTALL = f"""
dpkg --install dist/*.deb
mkdir -p /etc/qlop /srv/site /etc/systemd/system/qlop.service.d
echo {SECRET} >/etc/qlop/api-token
echo json://127.0.0.1:8099 >/etc/qlop/notify-urls
cat >/etc/qlop/qlop.yaml <<'END'
api: {{endpoints: ['https://pve1:8006'], token_id: '{TOKEN_ID}', ca_file: /etc/qlop/ca.pem}}
desired_state: /srv/site
interval: 2s
END
printf '[Service]\\nWatchdogSec=20s\\nTimeoutStartSec=40s\\nTimeoutStopSec=10s\\nRestartSec=1s\\n' \\
    >/etc/systemd/system/qlop.service.d/sooner.conf
systemctl daemon-reload
"""
LOOP = """
_correct_plan, _plans = plan, []
def plan(inputs):
    import os
    _plans.append(inputs)
    while len(_plans) > 3 and os.path.exists("/srv/loops"):
        pass
    return _correct_plan(inputs)
"""
ERROR = """
import os
if os.path.exists("/srv/fails"):
    UptimeFile.__init__ = None
"""
ALWAYS_PLANS = "def is_unchanged(*_): return False"


def plant(machine, file, code):
    machine.run(f"cat >>$(echo {CODE}/{file}) <<'END'\n{code}\nEND")


def restarts(machine):
    return int(machine.run("systemctl show --property NRestarts --value qlop"))


@pytest.fixture
def service(machine, node):
    """The machine with a running daemon, whose bugs begin with the files ``loops`` and ``fails``."""
    machine.run(INSTALL)
    machine.path("/etc/qlop/ca.pem").write_text(node(["cat /etc/pve/pve-root-ca.pem"]))
    machine.path("/srv/site/cluster.yaml").write_text(served.PREAMBLE)
    machine.run("chmod -R a+rX /etc/qlop/ca.pem /srv/site")
    plant(machine, "cycle/planner/planner.py", LOOP)
    plant(machine, "cycle/planner/unchanged.py", ALWAYS_PLANS)
    plant(machine, "cycle/controller/uptime_file.py", ERROR)
    machine.run("systemctl start qlop")
    return machine


@pytest.mark.parametrize(
    ("bug", "count"),
    [
        pytest.param("touch /srv/loops", 2, id="endless-loop"),
        pytest.param("touch /srv/fails; systemctl restart qlop || true", 3, id="error-at-start"),
        pytest.param(
            "setpriv --reuid qlop --regid qlop --clear-groups"
            " prlimit --nofile=3:3 --pid $(systemctl show --property MainPID --value qlop)",
            1,
            id="no-file-descriptors",
        ),
    ],
)
def test_loop_of_restarts_sends_one_message(service, received, bug, count):  # noqa: F811
    service.run("systemctl restart qlop")
    assert RESTART not in received.read_text()

    service.run(bug)
    for number in range(1, count + 1):
        wait_until(lambda number=number: restarts(service) >= number, why=service.log)
    wait_until(lambda: RESTART in received.read_text(), why=service.log)
    service.run("rm -f /srv/loops /srv/fails")
    ready = "curl --silent --fail 127.0.0.1:9650/readyz && echo works"
    wait_until(lambda: "works" in service.run(ready, code=None), why=service.log)
    service.run("systemctl stop qlop; test ! -e /var/lib/qlop/run.json; systemctl start qlop")

    assert received.read_text().count(RESTART) == 1
