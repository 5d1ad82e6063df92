"""The URLs of the guide work with real servers, and the daemon uses them."""

import json
import re
import socket
import subprocess
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import apprise
import pytest

from qlop.adapters.state.store import StateStore
from qlop.model.secrets.masking import spellings
from qlop.reporting.notify import outbox, worker
from tests.adapters.pve.http.https_server import Certificate, make_certificate
from tests.adapters.secrets.test_guide import everything_shown
from tests.adapters.secrets.test_rotation import write_private
from tests.e2e import served
from tests.e2e.served import free_port, managed_vm, run_daemon, serve_site, service, wait_until
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.reporting.notify.receivers import PASSWORD, TOKEN, mail_server, webhook
from tests.warm_start import programs

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes and servers
    pytest.mark.filterwarnings("ignore:'imghdr' is deprecated"),  # apprise imports it.
    pytest.mark.timeout(300),
]

PAGE = (served.ROOT / "docs/monitoring.md").read_text().partition("\n## Prometheus")[0]
URLS = dict(re.findall(r"(?m)^\| ([^|]+) \| `(\w+://.+)` \|$", PAGE))
MESSAGE = {"title": "Down", "body": "a <b> c\n" * 1000, "kind": "failure"}


def mail_url(port: int, password: str = PASSWORD) -> str:
    url: str = URLS["mail, with STARTTLS"].replace("PASSWORD", quote(password, safe=""))
    return url.replace("mail.example.org:587", f"127.0.0.1:{port}")


def hook_url(port: int, token: str = TOKEN) -> str:
    url: str = URLS["webhook, with HTTPS"].replace("TOKEN", token)
    return url.replace("hooks.example.org", f"127.0.0.1:{port}")


@pytest.fixture
def certificate(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Certificate:
    made = make_certificate(tmp_path, complete=True)
    for name in ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"):
        monkeypatch.setenv(name, str(made.ca_file))
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    return made


def test_all_urls_of_the_guide_are_valid() -> None:
    assert [worker.send(url, None) for url in URLS.values()] == [""] * 5


def test_failures_have_a_reason(certificate: Certificate) -> None:
    port = free_port()
    with mail_server(certificate, port) as mails, webhook(certificate) as (hook, bodies):
        reasons = {
            mail_url(port, "wrong"): "refuses the user or password",
            mail_url(1): "Connection refused",
            mail_url(port) + ",budi@example.org": "several recipients",
            hook_url(hook, "wrong"): "HTTP 403",
            hook_url(hook) + "&verify=no": "always verified",
            "wrong": "not valid",
        }
        for url, reason in reasons.items():
            assert reason in (failure := worker.send(url, MESSAGE))
            assert "wrong" not in failure
        make_certificate(certificate.file.parent)  # Now only another CA is trusted.
        for url in (mail_url(port), hook_url(hook)):
            assert "not trusted" in worker.send(url, MESSAGE)

    assert (mails, bodies) == ([], [])


@pytest.mark.usefixtures("certificate")
def test_ca_without_key_usage_is_accepted_only_if_it_is_installed(tmp_path: Path) -> None:
    def failure_of(url: str) -> str:
        request = json.dumps({"url": url, "message": MESSAGE}).encode()
        answer = subprocess.check_output([programs.python(), "-m", worker.__name__], input=request)
        return str(json.loads(answer)[0])

    plain, port = make_certificate(tmp_path), free_port()
    with mail_server(plain, port) as mails, webhook(plain) as (hook, bodies):
        assert [failure_of(mail_url(port)), failure_of(hook_url(hook))] == ["", ""]
        make_certificate(tmp_path)
        assert "not trusted" in failure_of(hook_url(hook))

    assert (len(mails), len(bodies)) == (1, 1)


def test_telegram_gets_escaped_text_within_its_limit(
    certificate: Certificate, monkeypatch: pytest.MonkeyPatch
) -> None:
    url = URLS["Telegram"].replace("BOT_TOKEN", TOKEN)
    with webhook(certificate) as (port, bodies):
        telegram = type(apprise.Apprise.instantiate(url))
        monkeypatch.setattr(telegram, "notify_url", f"https://127.0.0.1:{port}/bot")
        assert worker.send(url, MESSAGE) == ""

    (body,) = bodies
    assert str(body["chat_id"]) == "-1001234567890"
    assert "a &lt;b&gt; c" in body["text"]
    assert len(body["text"]) <= 4096


@pytest.mark.guide("monitoring.md#notifications")
def test_news_survives_a_hanging_mail_server_and_a_restart(
    guide: Guide, certificate: Certificate, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("REQUESTS_CA_BUNDLE")
    guests = (replace(managed_vm("changed", 10_010), running=True), managed_vm("checked", 10_011))
    port, shell = free_port(), Shell(directory=tmp_path)
    with (
        serve_site(tmp_path, served.spec(*guests), speed=10) as site,
        webhook(certificate) as (hook, bodies),
    ):
        file = shell.path("/etc/qlop/notify-urls")
        write_private(file, f"# IT\n{mail_url(port)}\n{hook_url(hook)}\n")
        site.environment |= {
            "QLOP_NOTIFY_URLS_FILE": str(file),
            "QLOP_NOTIFY_DELAY": "1s",
            "QLOP_NOTIFY_GROUP_WAIT": "1s",
            "QLOP_NOTIFY_TOPICS": "outages,approvals",
        }
        with mail_server(certificate, port) as mails:
            shown = guide.run(replace(shell, environment=site.environment))
        assert mails[0]["Subject"] == bodies.pop()["title"] == "[qlop] Test message"
        waiting = "{fields: {power: ask, onboot: ask}}"
        site.declare(
            service("changed", power="running", onBoot="true", changes=waiting),
            service("checked", power="running", changes=waiting),
        )

        with (
            socket.create_server(("127.0.0.1", port)) as hanging,
            run_daemon(site, is_forked=False) as daemon,
        ):
            hanging.settimeout(served.TIMEOUT_S)
            with hanging.accept()[0]:
                wait_until(lambda: "notification sent" in daemon.log(), why=daemon.log)
                shown += everything_shown(site, daemon)
            hanging.close()
            wait_until(lambda: daemon.metric("qlop_notifications_failing") == 1, why=daemon.log)
            shown += site.qlop("doctor").stdout + daemon.log()
            daemon.terminate()
        with mail_server(certificate, port) as mails, run_daemon(site) as daemon:
            wait_until(lambda: mails, why=daemon.log)
            command = re.search(r"(?s)start checked.*?`qlop (approve \w+)`", bodies[0]["message"])
            assert command is not None, bodies
            assert site.qlop(*command[1].split()).returncode == 0
            state = StateStore(site.journal.parent)
            # Both destinations get three problems and two recoveries.
            wait_until(lambda: outbox.load(state).first == 5, why=daemon.log)
            daemon.terminate()

    title = "[hospital] Guest checked is not running. (and 2 more problems)"
    assert mails[0]["Subject"] == bodies[0]["title"] == title
    assert any("Resolved: Guest checked" in mail.get_content() for mail in mails)
    assert {body["type"] for body in bodies[1:]} == {"success"}
    assert "WARN: The daemon reports: Notifications to mailtos (line 2) fail" in shown
    assert [
        form for value in (PASSWORD, TOKEN) for form in spellings(value) if form in shown
    ] == []
