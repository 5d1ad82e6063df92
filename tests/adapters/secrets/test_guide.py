"""Secrets reach PVE and the guests, are replaced without a restart, and appear nowhere else."""

import contextlib
import shutil
import socketserver
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import override

import pytest

from pvesim.messages import SimRequest, SimResponse
from pvesim.qemu.config import stored_password
from qlop.adapters.system import age
from qlop.model.secrets.masking import spellings
from tests.adapters.secrets.test_rotation import write_private
from tests.e2e import served
from tests.e2e.served import Daemon, Site, run_daemon, serve_site, service, spec, wait_until
from tests.e2e.test_secrets import all_pages, stored
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.sources import git_server

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, sockets and files
    pytest.mark.timeout(300),
]

PASSWORD, NEW_PASSWORD = "kZ3 q&Wm+9xLp", "Jq7%uT2vNn4d"
HEADER, NEW_HEADER = "Bearer xH5cRb81mQaZ", "Bearer Yd0sLk63wEfU"
NEW_TOKEN = "9a8b7c6d-2222-3333-4444-666666666666"
CLOUD_INIT = "{storage: nas, user: admin, password: {secret: admin-password}}"


@contextlib.contextmanager
def echoing_guest(received: list[str]) -> Iterator[int]:
    """Serve a guest that answers with the secret header instead of HTTP."""

    class Echo(socketserver.StreamRequestHandler):
        @override
        def handle(self) -> None:
            while line := self.rfile.readline().strip():
                if line.startswith(b"Authorization: "):
                    received.append(line.decode().partition(" ")[2])
                    self.wfile.write(b"refused " + line + b"\r\n\r\n")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Echo) as server:
        threading.Thread(target=server.serve_forever, args=(0.02,)).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


def checked_service(port: int) -> str:
    http = f"{{port: {port}, headers: [{{name: Authorization, localSecret: health-token}}]}}"
    return service(
        "checked",
        power="running",
        cloudInit="{storage: nas}",
        networks="[{bridge: vmbr0, address: 127.0.0.1/8}]",
        health=f"[{{http: {http}, interval: 1s, timeout: 1s, failures: 1, startPeriod: 0s}}]",
    )


def passwords(site: Site) -> list[str]:
    guests = [*site.cluster.world.guests.values()]
    hashes = [one.config["cipassword"] for one in guests if "cipassword" in one.config]
    return [
        {stored_password(one, "l26", text.split("$")[2]): one for one in (PASSWORD, NEW_PASSWORD)}[
            text
        ]
        for text in hashes
    ]


def repeat_password(request: SimRequest, response: SimResponse) -> SimResponse:
    if request.params.get("cipassword") != NEW_PASSWORD:
        return response
    return SimResponse(status=400, reason=f"bad {NEW_PASSWORD}", message=f"bad {NEW_PASSWORD}")


def everything_shown(site: Site, daemon: Daemon) -> str:
    """Return the output of commands, the pages, all written files, and the process list."""
    plan = site.home / "plan.json"
    commands = ("status", "history", "explain changed", "explain checked", f"plan --out {plan}")
    results = [site.qlop(*one.split()) for one in commands]
    assert plan.exists(), results[-1]
    texts = [all_pages(daemon), daemon.log(), stored(site), plan.read_text()]
    for pid in (daemon.pid, *daemon.children()):
        with contextlib.suppress(OSError):  # The process has ended.
            texts += [Path(f"/proc/{pid}/{name}").read_text() for name in ("cmdline", "environ")]
    return "\n".join([*texts, *(one.stdout + one.stderr for one in results)])


@pytest.mark.guide("emergencies/leaked-token.md")
@pytest.mark.guide("git.md#secrets")
def test_secrets_are_used_and_replaced_but_never_shown(guide: Guide, tmp_path: Path) -> None:
    clone, received = git_server.clone(tmp_path / "people"), list[str]()
    with serve_site(tmp_path, spec(), speed=30) as site, echoing_guest(received) as port:
        shell = Shell(directory=clone.directory, environment=site.environment)
        etc, passed = shell.path("/etc/qlop"), tmp_path / "credentials"
        for name, text in (("qlop.yaml", ""), ("api-token", served.SECRET)):
            write_private(etc / name, text)
        del site.environment["QLOP_API_TOKEN_SECRET_FILE"]
        site.environment |= {
            "QLOP_CONFIG": str(etc / "qlop.yaml"),
            "QLOP_SECRETS_DIRECTORY": str(etc / "secrets"),
            "QLOP_GIT_URL": str(clone.origin),
            "QLOP_GIT_PATH": "desired-state",
        }
        write_private(clone.directory / "password.txt", f"{PASSWORD}\n")
        shown = guide.run(shell, "secret key >>") + guide.run(shell, "secret encrypt")
        assert guide.run(shell, "age --decrypt") == PASSWORD
        services = service("changed", cloudInit=CLOUD_INIT) + checked_service(port)
        clone.push({".gitignore": "etc", "desired-state/all.yaml": served.PREAMBLE + services})
        shutil.copytree(etc, passed)  # This is what systemd does.
        write_private(passed / "secret_health-token", HEADER)

        with run_daemon(site, is_forked=False, CREDENTIALS_DIRECTORY=str(passed)) as daemon:
            wait_until(
                lambda: passwords(site) == [PASSWORD] and HEADER in received, why=daemon.log
            )
            wait_until(lambda: "does not speak HTTP" in daemon.get("/status")[1], why=daemon.log)

            site.cluster.world.access.users["root@pam"].tokens["qlop"].secret = NEW_TOKEN
            write_private(etc / "api-token", NEW_TOKEN)
            write_private(etc / "secrets/health-token", NEW_HEADER)
            shown += guide.run(shell, "editor /etc/qlop/api-token") + guide.run(shell, "reencrypt")
            key = (etc / "age-key.new").read_text()
            file = "desired-state/secrets/admin-password.age"
            assert (
                age.decrypt_small((clone.directory / file).read_bytes(), key).decode() == PASSWORD
            )
            site.cluster.answer = repeat_password
            encrypted = age.encrypt_small(NEW_PASSWORD.encode(), age.recipients_of(key))
            clone.push({file: encrypted.decode()})
            daemon.reload()
            wait_until(
                lambda: "bad ***" in daemon.log() and NEW_HEADER in received, why=daemon.log
            )
            shown += everything_shown(site, daemon) + site.qlop("doctor").stdout

    assert passwords(site) == [NEW_PASSWORD]
    assert sum("cipassword" in change.params for change in site.cluster.changes) == 2
    assert "qlop can read the 2 secrets" in shown
    values = (PASSWORD, NEW_PASSWORD, HEADER[7:], NEW_HEADER[7:], NEW_TOKEN, "AGE-SECRET-KEY")
    assert [form for value in values for form in spellings(value) if form in shown] == []


def test_saved_plan_writes_passwords_and_a_lost_key_holds_only_them(tmp_path: Path) -> None:
    key, plan = age.new_key(), tmp_path / "plan.json"
    write_private(tmp_path / "age-key", key)
    with serve_site(tmp_path, spec(), speed=100) as site:
        new = service("new", cloudInit=CLOUD_INIT)
        source = "{clone: {template: 9000}}"
        cloned = service("cloned", cloudInit=CLOUD_INIT, source=source, disks="")
        site.declare(new, cloned)
        file, recipients = site.desired / "secrets/admin-password.age", age.recipients_of(key)
        write_private(file, age.encrypt_small(PASSWORD.encode(), recipients).decode())
        planned = site.qlop("plan", "--out", str(plan))
        applied = site.qlop("apply", "--plan", str(plan))
        assert (applied.returncode, passwords(site)) == (0, [PASSWORD] * 2), applied
        assert PASSWORD not in planned.stdout + applied.stdout + plan.read_text() + stored(site)

        file.write_bytes(age.encrypt_small(NEW_PASSWORD.encode(), recipients))
        write_private(tmp_path / "age-key", age.new_key())
        site.declare(new.replace("stopped", "running"), cloned)
        held, doctor = site.qlop("plan"), site.qlop("doctor")

    assert "start new" in held.stdout
    assert "configure" not in held.stdout
    assert "The password is not written" in held.stdout
    assert "FAIL: Secret admin-password can't be used" in doctor.stdout


def test_plan_of_a_pull_request_sends_no_secret(tmp_path: Path) -> None:
    clone, received = git_server.clone(tmp_path / "people"), list[str]()
    write_private(tmp_path / "secrets/health-token", HEADER)
    with serve_site(tmp_path, spec(), speed=100) as site, echoing_guest(received) as port:
        site.environment["QLOP_SECRETS_DIRECTORY"] = str(tmp_path / "secrets")
        site.declare(checked_service(port).partition("  health:")[0])
        plan = str(tmp_path / "plan.json")
        site.qlop("plan", "--out", plan)
        assert site.qlop("apply", "--plan", plan).returncode == 0
        # The dependency makes the plan wait for the health check, at the author's address.
        hostile = checked_service(port) + service("user", power="running", dependsOn="[checked]")
        clone.push({"all.yaml": served.PREAMBLE + hostile})
        planned = site.qlop("plan", str(clone.directory), "--revision", "HEAD")

    assert "user" in planned.stdout, planned
    assert received == []
