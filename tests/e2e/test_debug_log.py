"""The debug log has each call that PVE got, and why each cycle ran, but no secret."""

import json
import subprocess
from collections import Counter
from urllib.parse import unquote

import pytest

from qlop.model.secrets.masking import MASK, spellings
from tests.e2e.served import (
    SECRET,
    TIMEOUT_S,
    clean_environment,
    free_port,
    run_daemon,
    serve_site,
    service,
    spec,
    wait_until,
)
from tests.warm_start import programs

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and files
    pytest.mark.timeout(180),
]

PASSWORD = "kZ3 q&Wm+9xLp"
WEB = service("web", cloudInit="{storage: nas, user: admin, password: {localSecret: admin}}")


def test_daemon_logs_its_calls_and_cycles_while_it_sets_a_password(tmp_path):
    secret = tmp_path / "secrets" / "admin"
    secret.parent.mkdir()
    secret.touch(mode=0o600)
    secret.write_text(PASSWORD)
    received = Counter()

    def count(request, response):
        received[request.method, request.path, response.status] += 1
        return response

    with serve_site(tmp_path, spec(), speed=10) as site:
        site.cluster.answer = count
        site.declare(WEB)
        with run_daemon(site, QLOP_SECRETS_DIRECTORY=str(secret.parent)) as daemon:
            wait_until(lambda: site.cluster.changes and daemon.is_converged(), why=daemon.log)
            daemon.reload()
            wait_until(lambda: '"reload"' in daemon.log(), why=daemon.log)
            daemon.terminate()
            assert daemon.log_ended.wait(TIMEOUT_S)

    answered = Counter()
    unanswered = Counter()
    reasons = set()
    for line in map(json.loads, daemon.lines):
        if line["event"] == "cycle begins":
            reasons.update(line["reasons"])
        elif line["event"] == "API call" and line["status"] is None:
            unanswered[line["method"], unquote(line["path"])] += 1
        elif line["event"] == "API call":
            answered[line["method"], unquote(line["path"]), line["status"]] += 1

    assert not answered - received
    # The daemon cancels its reads when it stops. PVE may have got them already.
    others = Counter((method, path) for method, path, _ in (received - answered).elements())
    assert not others - unanswered
    assert answered["GET", "/cluster/resources", 200] > 1
    assert {"start", "action ended", "reload"} <= reasons
    assert any(PASSWORD in change.params for change in site.cluster.changes)
    for text in (*spellings(PASSWORD), *spellings(SECRET), MASK):
        assert text not in daemon.log()


@pytest.mark.parametrize("options", [[], ["--debug"]])
def test_command_logs_its_calls_only_on_request_and_only_to_stderr(tmp_path, options):
    with serve_site(tmp_path, spec()) as site:
        site.declare(service("web"))
        settings = {**site.environment, "QLOP_WEB_LISTEN": f"127.0.0.1:{free_port()}"}
        result = subprocess.run(
            [programs.python(), "-m", "qlop", "plan", "--json", *options],
            env=clean_environment(settings),
            capture_output=True,
            text=True,
            check=False,
        )

    assert json.loads(result.stdout)["actions"]
    assert ("path=/cluster/resources" in result.stderr) is bool(options)
    assert SECRET not in result.stderr
