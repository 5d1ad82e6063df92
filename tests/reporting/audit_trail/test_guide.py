"""The audit trail leads from a commit and a person to the API call, and reaches a SIEM."""

import json
import re
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from qlop.cli.doctor import reporting
from qlop.reporting.audit_trail.writer import Trail
from tests.adapters.secrets.test_rotation import write_private
from tests.e2e import served
from tests.e2e.served import free_port, managed_vm, run_daemon, serve_site, service, wait_until
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.reporting.audit_trail.system_log import journald, rsyslog
from tests.sources import git_server

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes
    pytest.mark.timeout(300),
]
PASSWORD = "Lw5nB8xTq2Zc"


@pytest.fixture
def home() -> Iterator[Path]:
    """Yield a directory whose path is short enough for sockets."""
    with tempfile.TemporaryDirectory() as directory:
        yield Path(directory)


def text_of(file: Path) -> str:
    return file.read_text() if file.exists() else ""


def siem_rules(home: Path, port: int, certificate: str = "") -> str:
    """Return the rules of a server that accepts only RFC 5424."""
    keys = f"""global(defaultNetstreamDriverCAFile="{home}/siem-ca.pem"
        defaultNetstreamDriverCertFile="{home}/{certificate}.pem"
        defaultNetstreamDriverKeyFile="{home}/{certificate}.key")"""
    tls = 'StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="anon"'
    return f"""{keys if certificate else ""}
        module(load="imtcp" {tls if certificate else ""})
        template(name="parts" type="string" string="%pri-text% %app-name% %msgid% %msg%\\n")
        ruleset(name="siem" parser="rsyslog.rfc5424") {{
            action(type="omfile" file="{home}/received" template="parts")
        }}
        input(type="imtcp" address="127.0.0.1" port="{port}" ruleset="siem")
    """


def received(home: Path) -> list[dict[str, Any]]:
    lines = text_of(home / "received").split("\n")[:-1]
    return [json.loads(line.removeprefix("authpriv.notice qlop-audit uid-0 ")) for line in lines]


def make_certificate(home: Path, name: str) -> None:
    command = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    command += f" -subj /CN=127.0.0.1 -keyout {name}.key -out {name}.pem"
    subprocess.run(command.split(), cwd=home, check=True, capture_output=True)


def approve(site: served.Site, daemon: served.Daemon) -> bool:
    asked = re.findall(r"qlop approve (\w+)", daemon.get("/status")[1])
    return bool(asked) and site.qlop("approve", asked[0], "--reason", "ticket 7").returncode == 0


@pytest.mark.guide("monitoring.md#audit-trail")
def test_trail_leads_from_commit_and_person_to_the_call(guide: Guide, home: Path) -> None:
    port, clone = free_port(), git_server.clone(home / "people")
    examples = {"YOUR-SIEM": "127.0.0.1", "/usr/share/qlop": str(served.ROOT)}
    shell = Shell(directory=home, replace=examples)
    shell.path("/etc/rsyslog.d").mkdir(parents=True)
    for name in ("siem-ca", "attacker"):
        make_certificate(home, name)
    guide.run_all(shell)
    rules = shell.path("/etc/rsyslog.d/10-qlop-audit.conf").read_text()
    rules = rules.replace("6514", str(port)).replace('"/etc/', f'"{home}/etc/')
    manifest = service(
        "web", power="running", memory="1GiB", changes="{fields: {power: ask, memory: do}}"
    )
    commit = clone.push({"all.yaml": served.PREAMBLE + manifest}, "More memory")
    guest = managed_vm("web", 10_010)

    with journald(home) as socket, serve_site(home, served.spec(guest), speed=30) as site:
        site.environment |= {
            "QLOP_LOG_AUDIT_SOCKET": str(socket),
            "QLOP_GIT_URL": str(clone.origin),
        }
        with run_daemon(site, QLOP_LOG_LEVEL="error") as daemon:
            wait_until(lambda: "succeeded" in daemon.get("/history")[1], why=daemon.log)
            wait_until(lambda: approve(site, daemon), why=lambda: daemon.get("/status"))
            wait_until(daemon.is_converged, why=lambda: daemon.get("/status"))
            daemon.terminate()
        errors = home / "sender/errors"
        with rsyslog(home, "sender", rules):
            with rsyslog(home, "attacker", siem_rules(home, port, "attacker")):
                wait_until(lambda: "not permitted" in text_of(errors), why=lambda: text_of(errors))
            assert received(home) == []
            with rsyslog(home, "siem", siem_rules(home, port, "siem-ca")):
                wait_until(lambda: "daemon-stopped" in str(received(home)), why=errors.read_text)
        results = [
            one.outcome.value
            for one in reporting.check_trail(socket, shell.path("/etc/rsyslog.d"))
        ]

    records = [*{one["number"]: one for one in received(home)}.values()]
    assert [one["number"] for one in records] == [*range(1, len(records) + 1)]
    calls = [one["path"] for one in records if one["event"] == "api-call"]
    assert calls == [change.path for change in site.cluster.changes]
    (action,) = [
        one["action"] for one in records if one.get("upid") == site.cluster.changes[-1].upid
    ]
    started, call, _, finished = [one for one in records if one.get("action") == action]
    (order,) = [one["order"] for one in records if one["event"] == "order-given"]
    assert (started["commit"]["id"], started["commit"]["author"]) == (commit, "Ani")
    assert started["orders"] == [{key: order[key] for key in ("id", "by", "text", "reason")}]
    assert (order["reason"], call["method"], finished["result"]) == (
        "ticket 7",
        "POST",
        "succeeded",
    )
    assert results == ["pass", "pass"]


def test_commands_without_a_daemon_are_recorded_without_secrets(home: Path) -> None:
    port = free_port()
    rules = (served.ROOT / "rsyslog/qlop-audit-tcp.conf").read_text()
    rules = rules.replace("siem.example.org", "127.0.0.1").replace('"514"', f'"{port}"')
    write_private(home / "secrets/admin", PASSWORD)
    with (
        journald(home) as socket,
        rsyslog(home, "siem", siem_rules(home, port)),
        rsyslog(home, "sender", rules),
        serve_site(home, served.spec(), speed=100) as site,
    ):
        site.environment |= {
            "QLOP_LOG_AUDIT_SOCKET": str(socket),
            "QLOP_SECRETS_DIRECTORY": str(home / "secrets"),
            "SUDO_USER": "budi",
        }
        site.declare(service("web", cloudInit="{storage: nas, password: {localSecret: admin}}"))
        assert site.qlop("apply").returncode == 0
        assert site.qlop("suspend", "--all", "--for", "1h", "--reason", "visit").returncode == 0
        Trail(socket).write("long", {"texts": ['\n"\U0001f3e5' * 300] * 50})
        wait_until(lambda: "shortened" in str(received(home)), why=lambda: received(home))

    *_, call, _, _, order, long = received(home)
    assert (call["params"]["cipassword"], order["order"]["kind"]) == ("***", "freeze")
    assert call["user"].endswith("(claimed: budi)")
    assert long["texts"][0].startswith('\n"\U0001f3e5')
    assert PASSWORD in site.cluster.changes[-1].params
    assert not any(value in text_of(home / "received") for value in (PASSWORD, served.SECRET))
