"""``qlop prepare`` with manifests in a folder, without a terminal, and with PostgreSQL."""

import os
import re
from pathlib import Path

import pytest

from pvesim.real.machine import Machine
from tests.e2e.served import CommandResult, run_daemon, wait_until
from tests.real_guests.real_site import real_site, vm

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # real guests

POSTGRESQL = """
version=$(ls /usr/lib/postgresql | tail -n 1); rm -rf /etc/postgresql/* /var/lib/postgresql/*
pg_createcluster $version main -o ssl=off -- --no-sync
pg_ctlcluster --skip-systemctl-redirect $version main start
"""
LOGINS = "/home/qlop/.ssh/authorized_keys"


def files_in(home: Path) -> dict[str, bytes]:
    places = [*home.iterdir(), *(home / "desired").iterdir()]
    return {one.name: one.read_bytes() for one in places if one.is_file()}


def text_of(done: CommandResult, code: int) -> str:
    assert done.returncode == code, done.stdout + done.stderr
    return " ".join((done.stdout + done.stderr).split())


def let_ani_log_in(home: Path, *guests: Machine) -> None:
    """Give ``ssh`` a key that the guests accept, and keep it away from the files of this user."""
    key = guests[0].sh("ssh-keygen -qt ed25519 -N '' -f /root/key; cat /root/key")
    (ssh := home / "bin" / "ssh").parent.mkdir()
    ssh.with_name("key").write_text(key)
    ssh.with_name("key").chmod(0o600)
    ssh.write_text(
        f"#!/bin/sh\nexec /usr/bin/ssh -F none -i {ssh.parent}/key -o IdentitiesOnly=yes"
        f' -o UserKnownHostsFile={ssh.parent}/hosts -o StrictHostKeyChecking=no "$@"\n'
    )
    ssh.chmod(0o755)
    for guest in guests:
        guest.authorize("ani", guests[0].read("/root/key.pub"))


def test_each_run_continues_and_bad_wishes_change_nothing(tmp_path: Path) -> None:
    with real_site(tmp_path, speed=20) as real:
        site, to = real.site, f"--to={tmp_path}/dumps"
        site.environment |= {"HOME": str(tmp_path), "PATH": f"{tmp_path}/bin:{os.environ['PATH']}"}
        guests = {"lis": "10.10.20.11", "spare": "10.10.20.12"}
        site.declare(*(vm(name, f"{at}/24", cloudInit="{}") for name, at in guests.items()))

        def prepare(*words: str, code: int = 1) -> str:
            return text_of(site.qlop("prepare", "dump", "lis", *words), code)

        assert "No daemon runs" in prepare(to)
        with run_daemon(site) as daemon:
            wait_until(daemon.is_converged, why=daemon.log)
            lis, spare = map(real.guest, guests)
            before = files_in(tmp_path)
            assert "No database server answers in lis" in prepare(to, "--yes")
            lis.sh(f"{POSTGRESQL} su postgres -c 'createdb lis; psql lis -c \"SELECT 7 INTO t\"'")
            assert "--to is required" in prepare(code=64)
            assert "testOn must be another service" in prepare(to, "--test-on=lis", "--yes")
            assert "answers in spare" in prepare(to, "--test-on=spare", "--yes")
            assert "/etc/fstab" in prepare(f"--to={tmp_path}/nas/dumps", "--yes")
            in_git = f"--offline-key={site.desired}/key"
            assert "must not be in" in prepare(to, in_git, "--yes")
            assert "No terminal" in prepare(to)
            shown = prepare(to, "--dry-run", code=0)
            assert re.search(r"engine: postgresql .*name: lis-dump-test", shown)
            own = site.desired / "lis-dump.yaml"
            own.write_text("# mine\n")
            assert "lis-dump.yaml exists" in prepare(to, "--yes")
            own.unlink()
            assert "no backup to test" in text_of(site.qlop("prepare", "restore-test", "lis"), 1)
            assert files_in(tmp_path) == before
            assert lis.run(["id", "qlop"]).status != 0

            spare.sh(POSTGRESQL)
            let_ani_log_in(tmp_path, lis, spare)
            wishes = (to, "--test-on=spare", "--login=ani", "--yes")
            assert "Restart it yourself" in prepare(*wishes, code=3)
            keys = {name: one for name, one in files_in(tmp_path).items() if name.endswith("key")}
            assert len(keys) == 3
        with run_daemon(site) as daemon:
            wait_until(daemon.is_converged, why=daemon.log)
            assert "offline key opens each dump" in prepare(*wishes, code=0)
            assert keys.items() <= files_in(tmp_path).items()

            (tmp_path / "qlop-offline.key").unlink()
            before = files_in(tmp_path)
            assert "--try-key" in prepare("--yes", "--allow-from=10.*,192.0.2.6", code=0)
            assert "another folder" in prepare(f"{to}2", "--yes")
            assert files_in(tmp_path) == before
            assert re.findall('from="(.*?)"', lis.read(LOGINS)) == ["10.*,192.0.2.6"]
            rights = "su postgres -c \"psql -Atc 'SELECT count(*) FROM pg_roles WHERE rolsuper'\""
            assert (lis.sh(rights), spare.sh(rights)) == ("1\n", "2\n")

            (tmp_path / "dump-test.key").unlink()
            assert "If the key is lost" in prepare("--yes")
            assert not (tmp_path / "dump-test.key").exists()
