"""Story: a copied server whose health check fails after the switch.

Ani moves SIMRS from its physical server into a new guest, with the commands of the guide. The copy
passes its check at the guest's own address, and fails it at the address that the wards use. qlop
gives the address back to the old server, which has not changed. Ani corrects the mistake, and the
second switch works. After a power failure, the old server stays out of service.

Everything is real but the cluster: the daemon, sshd, rsync, PostgreSQL and the network.
"""

import re
import shlex
from collections.abc import Callable
from pathlib import Path

import pytest

from pvesim.real.machine import Machine
from tests.e2e import served
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.moving_in import old_server
from tests.moving_in.old_server import (
    NEW,
    OLD,
    SAME_ON_BOTH,
    SPARE,
    Server,
    await_answer,
    is_active,
    psql,
)
from tests.real_guests.real_site import real_site, vm

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(900)]  # boots machines

HEALTH = "[{http: {port: 80}, interval: 1s, failures: 2, startPeriod: 2s}]"
AGENT_PACKAGE = b"Package: agent\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n\n"
BROKEN = f"/srv/simrs/broken-simrs-{OLD}"
FAILED_SWITCH = """\
Copy /, /usr from 10.10.20.5 into guest simrs.
The switch stops these units: cron.service, simrs.service.
The switch stops postgresql.service, and copies /srv/pg.
The switch moves 10.10.20.5/24 to the guest. The source gets 10.10.20.7/24.
Step: copy files
Round 1: …
Data of postgresql.service: …
Step: add the spare address
Step: stop the source
Step: last round
Last round: …
Step: reboot the guest
Step: copy databases
Data of postgresql.service: …
Step: start and check the guest
Step: switch to the guest
Guest simrs is in service at 10.10.20.5. Its health is being watched.
The switch has failed. Health check http :80/ fails at 10.10.20.5: / answers 500, not 200 to 399.
Step: undo: stop the guest
Step: undo: start the source
Step: undo: clean up
error: The switch was undone. Health check http :80/ fails at 10.10.20.5: / answers 500, not 200 to 399.
  The source is in service. Users may have written data to guest simrs.
  Save that data. Then copy again with --discard-changes.
"""


@pytest.mark.guide("adopting.md#move-servers-in", "Copy a server", "Go back")
def test_copied_server_fails_its_health_check_after_the_switch(
    guide: Guide, tmp_path: Path
) -> None:
    with real_site(tmp_path, speed=30) as real:
        real.site.declare(vm("simrs", f"{NEW}/24", health=HEALTH, cloudInit="{user: root}"))
        with served.run_daemon(real.site, QLOP_INTERVAL="5s") as daemon:
            old = Server(real.network, "metal", OLD)
            _install(old.machine)
            ssh = old_server.ssh_settings(tmp_path, {OLD: old.machine, NEW: real.guest("simrs")})
            guide.run(Shell(directory=tmp_path), "ssh-keyscan")
            real.site.environment |= {
                "QLOP_GUEST_SSH_KEY_FILE": str(ssh.key_file),
                "QLOP_GUEST_SSH_KNOWN_HOSTS": f"{tmp_path}/etc/qlop/guest-known-hosts",
            }
            served.wait_until(
                lambda: daemon.metric('qlop_actions_total{ending="succeeded",verb="start"}') == 1
            )

            def run(command: str, code: int = 0) -> str:
                more = [
                    "--yes",
                    "--watch=1s",
                    *(f"--exclude={one}" for one in SAME_ON_BOTH),
                ]
                done = real.site.qlop(
                    *shlex.split(command)[1:], *(more if "copy-" in command else ())
                )
                assert done.returncode == code, done.stdout + done.stderr
                return done.stdout + done.stderr

            _copy_files(guide, run, real.guest("simrs"))
            served.wait_until(
                lambda: (
                    "10.10.20.5: copy files" in " ".join(daemon.get("/status?as=text")[1].split())
                )
            )
            old.machine.sh("rm /srv/simrs/deleted /etc/deleted; echo late > /srv/simrs/late")
            before, switch = old_server.state(old.machine), guide.take("--switch")

            assert re.sub(r"\d+ files?, .*", "…", run(switch, 1)) == FAILED_SWITCH
            await_answer(OLD, "metal")
            assert old_server.state(old.machine) == before
            assert not is_active(real.guest("simrs"), "simrs")

            old.machine.sh(f"rm {BROKEN}")
            psql(old.machine, "INSERT INTO patients VALUES (0)", "simrs")
            assert "was in service, so it is not overwritten" in run(switch, 1)
            run(f"{switch} --discard-changes")
            _check_copy(real.guest("simrs"))
            served.wait_until(lambda: "copy-server" not in daemon.get("/status")[1])

            old.restart()
            served.wait_until(lambda: OLD not in old.machine.sh("ip -4 address"))
            assert not any(is_active(old.machine, one) for one in ("simrs", "cron", "postgresql"))
            await_answer(OLD, "simrs")
            old_server.answer(OLD, "/admit")
            assert SPARE in run(switch)

        run(guide.take("--undo"))
        await_answer(OLD, "metal")
        assert real.guest("simrs").read("/srv/simrs/admissions") == "simrs\n"


def _install(machine: Machine) -> None:
    old_server.add_application(machine)
    old_server.add_postgresql(machine)
    psql(
        machine,
        "CREATE ROLE app; CREATE DATABASE simrs OWNER app; ALTER SYSTEM SET work_mem = '7MB'",
    )
    psql(machine, "CREATE TABLE patients AS SELECT generate_series(1, 1000)", "simrs")
    machine.sh(
        f"useradd -u 4321 app; mkdir /srv/simrs; cd /srv/simrs; touch {BROKEN} deleted /etc/deleted;"
        " echo scan > 'a scan'; chown app a*; ln a* link; echo /dev/md0 > /etc/fstab; touch /usr/bin/own"
    )


def _copy_files(guide: Guide, run: Callable[[str, int], str], guest: Machine) -> None:
    dry_run, copy = guide.take("--dry-run").strip().splitlines()
    guest.sh(
        "useradd -m -u 4321 cloud; touch /etc/agent.conf /usr/bin/agent; echo x > /srv/lab.db"
    )
    assert "holds data, so nothing is copied: /srv/lab.db." in run(copy, 1)
    guest.sh("rm /srv/lab.db; cat >> /var/lib/dpkg/status", stdin=AGENT_PACKAGE)
    assert "To copy: " in run(dry_run, 0)
    run("qlop suspend --all --for 1h", 0)
    assert "has frozen all changes" in run(copy, 1)
    run("qlop revoke freeze", 0)
    guest.sh("test ! -e /srv/simrs -a ! -e /var/lib/qlop-copy")
    assert "no record of a copy" in run(f"{copy} --undo", 1)
    run(copy, 0)
    run("qlop revoke simrs", 0)
    guest.sh("echo x > /srv/lab.db")
    assert "may hold new data, so it is not overwritten" in run(copy, 1)
    guest.sh("test -e /srv/lab.db")
    run(f"{copy} --discard-changes", 0)
    await_answer(OLD, "metal")


def _check_copy(guest: Machine) -> None:
    assert (
        guest.sh("cd /srv/simrs; stat -c '%n %U %h' *")
        == "a scan app 2\nlate root 1\nlink app 2\n"
    )
    assert guest.sh("stat -c %U /home/cloud; cat /etc/fstab") == "cloud\n"
    guest.sh(
        "ls /etc/agent.conf /usr/bin/agent /usr/bin/own; test ! -e /etc/deleted; dpkg -s agent"
    )
    owner = "SELECT datdba::regrole FROM pg_database WHERE datname = 'simrs'"
    assert (
        psql(guest, f"SELECT count(*) FROM patients; SHOW work_mem; {owner}", "simrs")
        == "1001\n7MB\napp\n"
    )
    assert is_active(guest, "cron")
