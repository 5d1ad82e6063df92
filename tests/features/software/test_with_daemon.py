"""The daemon runs a playbook from git in a real guest, with the real sshd and Ansible."""

import contextlib
import subprocess
from pathlib import Path

import pytest

from qlop.model.action.verb import Verb
from qlop.model.history.records import Intended
from tests.e2e.served import run_daemon, wait_until
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.real_guests.real_site import real_site, vm

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]

PASSWORD = "rahasia {{ 7 }} '\"$(id)\\ é"
PLAYBOOK = """\
- hosts: simrs
  gather_facts: false
  tasks:
    - copy: {dest: /etc/app.conf, content: "{{ qlop_guest }} {{ port }} {{ word }}"}
    - debug: {msg: "the word is {{ word }}."}
    - raw: echo run >> /root/runs; until test -e /root/go; do sleep 0.1; done
"""
PROVISION = """{playbooks: [provision/simrs/site.yml], via: ssh, vars: {port: 80},
    secrets: {word: {localSecret: word}}}"""


def commit(folder: Path, branch: str, playbook: str) -> None:
    (folder / "provision/simrs").mkdir(parents=True, exist_ok=True)
    (folder / "provision/simrs/site.yml").write_text(playbook)
    (folder / "provision/simrs/empty.yml").touch()
    for words in ("init -q", f"checkout -qB {branch}", "add .", "commit -qm playbook"):
        user = ("-c", "user.name=ani", "-c", "user.email=ani@rs.example")
        subprocess.run(["git", "-C", folder, *user, *words.split()], check=True)


def command_lines() -> bytes:
    found = b""
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            found += file.read_bytes()
    return found


@pytest.mark.guide("software.md#software")
def test_playbook_survives_the_daemon_and_runs_once(guide: Guide, tmp_path: Path) -> None:
    key, secrets = tmp_path / "key", tmp_path / "secrets"
    subprocess.run(["ssh-keygen", "-qt", "ed25519", "-N", "", "-f", key], check=True)
    secrets.mkdir(mode=0o700)
    (secrets / "word").touch(mode=0o600)
    (secrets / "word").write_text(PASSWORD)
    account = f"{{user: qlop, sshKeys: ['{key.with_suffix('.pub').read_text().strip()}']}}"
    with real_site(tmp_path) as real:
        site = real.site
        site.declare(
            vm("simrs", "10.10.20.11/24", replicas="1", cloudInit=account, provision=PROVISION)
        )
        commit(site.desired, "main", PLAYBOOK)
        commit(site.desired, "proposal", PLAYBOOK.replace("echo run", "echo proposal"))
        del site.environment["QLOP_DESIRED_STATE"]
        site.environment.update(
            QLOP_GIT_URL=str(site.desired),
            QLOP_SECRETS_DIRECTORY=str(secrets),
            QLOP_GUEST_SSH_KEY_FILE=str(key),
            QLOP_GUEST_SSH_KNOWN_HOSTS="/dev/null",
        )
        with run_daemon(site) as first:
            wait_until(lambda: real.guests.machine("simrs-1"), why=first.log)
            guest = real.guest("simrs-1")
            wait_until(lambda: guest.run(["test", "-e", "/root/runs"]).status == 0, why=first.log)
            processes = command_lines()
            first.kill()
        with run_daemon(site) as second:
            wait_until(second.answers, why=second.log)
            assert not second.is_converged()
            guest.sh("touch /root/go")
            wait_until(second.is_converged, why=second.log)
        proposed = site.qlop("plan", "--revision", "proposal")
        guide.run(Shell(directory=tmp_path, environment=site.environment), "qlop output")
        output = site.qlop("output", "simrs-1").stdout

        assert guest.sh("cat /root/runs /etc/app.conf") == f"run\nsimrs-1 80 {PASSWORD}"
        assert "its files or variables have changed" in proposed.stdout, proposed
        verbs = [one.verb for one in site.records() if isinstance(one, Intended)]
        assert verbs.count(Verb.PROVISION) == 1
        assert "the word is ***." in output
        assert b"ansible-playbook" in processes
        assert (
            "rahasia {" not in f"{processes!r}{first.log()}{second.log()}{site.records()}{output}"
        )
        assert guest.sh("grep -rlD skip rahasia /run /var/lib/qlop-runs /root /tmp || true") == ""

        guest.sh(
            "ssh-keygen -qt ed25519 -N '' -f /root/k; cp /root/k.pub /etc/ssh/ssh_host_ed25519_key.pub"
        )
        assert "not the one that its guest agent reports" in site.qlop("plan", "--json").stdout
