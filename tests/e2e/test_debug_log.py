"""The debug log has each call that PVE got, and why each cycle ran, but no secret."""

import json
from collections import Counter
from urllib.parse import unquote

import pytest

from qlop.model.secrets.masking import MASK, spellings
from tests.e2e.served import SECRET, TIMEOUT_S, run_daemon, serve_site, service, spec, wait_until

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
