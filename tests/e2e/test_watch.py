"""A real watcher reports to a webhook, and sends only GET requests with any token."""

import asyncio
import stat
from pathlib import Path

import pytest

from qlop.adapters.state.store import StateStore
from qlop.cli import options
from qlop.daemon.wiring import watcher
from qlop.ports import Method, PortError, PveCall
from qlop.reporting.telemetry.clock import SystemClock
from qlop.reporting.telemetry.metrics import Metrics
from tests.adapters.pve.http.https_server import make_certificate
from tests.e2e import node_shell, served
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.test_setup import commands_in
from tests.monitoring.servers import receiving
from tests.reporting.notify import receivers
from tests.watch.risks.office import spec_of, vm

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(240)]  # starts processes

WATCH = ("run", "--watch")
QUESTION = "Where should messages go?"


def test_two_commands_lead_to_the_message_about_a_crash(tmp_path: Path) -> None:
    certificate = make_certificate(tmp_path, complete=True)
    settings = {
        "QLOP_CONFIG": f"{tmp_path}/etc/qlop.yaml",
        "REQUESTS_CA_BUNDLE": str(certificate.ca_file),
    }
    with (
        served.serve_site(tmp_path, spec_of([vm(100, "erp", onboot="0")]), speed=30) as site,
        receivers.webhook(certificate) as (port, bodies),
        receiving(b'{"ok":true}') as kuma,
    ):
        environment = served.clean_environment({**settings, "COLUMNS": "400"})
        with PseudoTerminal(environment, "setup", "--read-only", site.server.url) as terminal:
            printed = commands_in(terminal.wait_for("Paste the output here"))
            terminal.paste(node_shell.run(site.server, tmp_path / "node", printed))
            terminal.wait_for("Write manifests for all guests")
            terminal.type("n\n")
            for path in ("mistyped", receivers.TOKEN):
                terminal.wait_for(QUESTION)
                terminal.paste(f"jsons://127.0.0.1:{port}/{path}\n")
            push_url = f"http://127.0.0.1:{kuma.port}/api/push/{receivers.TOKEN}?status=up"
            for pasted in (f"/{receivers.TOKEN}", f"{push_url}\n{push_url}", push_url):
                terminal.wait_for("Paste the push URL")
                terminal.paste(f"{pasted}\n")
            alive_url = push_url.replace("/push/", "/push/alive-")
            for pasted in (push_url, alive_url):
                terminal.wait_for("Paste the push URL of the second monitor")
                terminal.paste(f"{pasted}\n")
            assert terminal.exit_code() == 0, terminal.text
        assert "qlop run --watch" in terminal.text
        assert receivers.TOKEN not in terminal.text
        assert [one["title"] for one in bodies] == ["[qlop] Test message"]
        assert stat.S_IMODE((tmp_path / "etc" / "notify-urls").stat().st_mode) == 0o600
        for name, url in (("uptime-kuma-url", push_url), ("uptime-kuma-alive-url", alive_url)):
            saved = tmp_path / "etc" / name
            assert (saved.read_text(), stat.S_IMODE(saved.stat().st_mode)) == (f"{url}\n", 0o600)
        assert len(kuma.requests) == 2

        assert "An outside monitor is set up" in served.run(settings, "doctor").stdout
        (tmp_path / "etc" / "uptime-kuma-alive-url").unlink()
        assert "Add a second monitor" in served.run(settings, "doctor").stdout

        fast = {"QLOP_INTERVAL": "1s", "QLOP_NOTIFY_DELAY": "1s", "QLOP_NOTIFY_GROUP_WAIT": "1s"}
        with served.run_daemon(settings | fast, words=WATCH) as daemon:
            served.wait_until(lambda: daemon.get("/cluster-ok")[0] == 200, why=daemon.log)
            assert daemon.get("/readyz")[0] == 200
            site.do("guest 100 crash")

            served.wait_until(lambda: "erp (100) is not running" in str(bodies), why=daemon.log)

            assert daemon.get("/cluster-ok")[0] == 503
            assert "erp (100) is not running" in served.run(settings, "status").stdout
            assert receivers.TOKEN not in daemon.log() + daemon.get("/metrics")[1]


def test_watcher_with_a_full_token_and_manifests_only_reads(tmp_path: Path) -> None:
    methods: set[str] = set()
    with served.serve_site(tmp_path, served.spec(served.managed_vm("web", 10000))) as site:
        site.declare(served.service("web", power="running"))
        site.cluster.answer = lambda request, answer: methods.add(request.method) or answer
        with served.run_daemon(site, words=WATCH, QLOP_INTERVAL="1s") as daemon:
            served.wait_until(lambda: daemon.get("/readyz")[0] == 200, why=daemon.log)
            refused = site.qlop("suspend", "--all", "--for", "1h", "--reason", "test")

            assert (refused.returncode, "only watches" in refused.stderr) == (1, True), refused
            assert "start web" in site.qlop("plan").stdout
            assert methods == {"GET"}
            assert not site.journal.exists()

            with served.run_daemon(site, words=WATCH) as second:
                served.wait_until(lambda: "another watcher" in second.get("/readyz")[1])
            with served.run_daemon(site) as managing:
                served.wait_until(managing.is_converged, why=managing.log)


@pytest.mark.parametrize("method", [one for one in Method if one is not Method.GET])
def test_client_of_a_watcher_refuses_other_methods(
    method: Method, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = tmp_path / "qlop.yaml"
    api = "{endpoints: ['https://127.0.0.1:1'], token_id: 'root@pam!all'}"
    config.write_text(f"api: {api}\njournal: {tmp_path}/journal\n")
    monkeypatch.setenv("QLOP_API_TOKEN_SECRET", served.SECRET)
    settings, metrics = (
        options.settings_of(config, None),
        Metrics(version="1", endpoints=[], gauges=()),
    )
    with (
        watcher.components(settings, metrics, print, SystemClock(), StateStore(tmp_path)) as parts,
        pytest.raises(PortError, match="only watches"),
    ):
        asyncio.run(parts.api.call(PveCall(method=method, route="/pools", only_reads=True)))
