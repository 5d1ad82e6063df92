"""The daemon dumps a real database by schedule, verifies the dump, and restores it when asked."""

import contextlib
import json
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.adapters.remote import sshd
from tests.e2e import served
from tests.e2e.served import Daemon, Site, managed_vm, service, wait_until
from tests.features.dumps import servers
from tests.features.dumps.servers import Server
from tests.features.dumps.site import OFFLINE_KEY, OTHER_KEY, TEST_KEY, public
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a real database server, and a daemon as a process of its own
    pytest.mark.timeout(240),
]

MACS = [
    path.read_text().strip().upper() for path in sorted(Path("/sys/class/net").glob("*/address"))
]
ADDRESSES = {"lis-db": "127.0.0.1", "lis-test": "127.0.0.2"}


@dataclass(frozen=True, slots=True, kw_only=True)
class Hospital:
    """A cluster with two guests that have database servers, and a folder for dumps."""

    place: Site
    source: Server
    test: Server
    dumps: Path

    def declare(self, **changes: object) -> None:
        """Write the manifests."""
        spec = {
            "service": "lis-db",
            "engine": "postgresql",
            "schedule": "hourly",
            "recipients": {"test": public(TEST_KEY), "offline": public(OFFLINE_KEY)},
            "to": {"directory": str(self.dumps)},
            "testOn": "lis-test",
            **changes,
        }
        document = {
            "apiVersion": "qlop/v1",
            "kind": "DatabaseDump",
            "metadata": {"name": "lis"},
            "spec": spec,
        }
        guests = [
            service(
                name,
                power="running",
                cloudInit="{}",
                networks=f"[{{bridge: vmbr0, address: {address}/8}}]",
            )
            for name, address in ADDRESSES.items()
        ]
        self.place.declare(*guests, "---\n" + yaml.safe_dump(document))


@pytest.fixture
def hospital(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Hospital]:
    start = getattr(request, "param", servers.postgresql)
    guests = [
        replace(
            managed_vm(
                name,
                10_010 + number,
                net0=f"virtio={MACS[-1]},bridge=vmbr0",
                ipconfig0=f"ip={address}/8",
                ide2="nas:cloudinit",
            ),
            running=True,
        )
        for number, (name, address) in enumerate(ADDRESSES.items())
    ]
    port = served.free_port()
    known, key = tmp_path / "known_hosts", tmp_path / "age.key"
    key.write_text(TEST_KEY)
    key.chmod(0o600)
    dumps = tmp_path / "dumps"
    with contextlib.ExitStack() as stack:
        found = []
        for privileges, address in zip(
            (servers.READ_ONLY, servers.ALL), ADDRESSES.values(), strict=True
        ):
            server = stack.enter_context(start(privileges))
            home = tmp_path / address
            home.mkdir()
            variables = {"PATH": server.path, **server.environment}
            found.append((server, stack.enter_context(sshd.guest(home, variables, address, port))))
        (source, first), (test, second) = found
        # One key for both guests, as in a hospital.
        (second.directory / "authorized_keys").write_text(
            (first.directory / "authorized_keys").read_text()
        )
        known.write_text("".join(one.known_hosts.read_text() for one in (first, second)))
        place = stack.enter_context(served.serve_site(tmp_path, served.spec(*guests)))
        place.environment |= {
            "QLOP_GUEST_SSH_PORT": str(port),
            "QLOP_GUEST_SSH_USER": servers.USER,
            "QLOP_GUEST_SSH_KEY_FILE": str(first.key_file),
            "QLOP_GUEST_SSH_KNOWN_HOSTS": str(known),
            "QLOP_DUMPS_KEY_FILE": str(key),
        }
        dumps.mkdir()
        source.sql("CREATE DATABASE lis")
        source.sql("CREATE TABLE patients (id int); INSERT INTO patients VALUES (1), (2)", "lis")
        yield Hospital(place=place, source=source, test=test, dumps=dumps)


def status_of(daemon: Daemon) -> dict[str, Any]:
    code, body = daemon.get("/dumps")
    found = json.loads(body) if code == 200 else []
    return found[0] if found else {}


def check_first_dump_is_shown_and_tested_again(place: Site, daemon: Daemon) -> None:
    assert daemon.metric('qlop_dump_failed{dump="lis"}') == 0
    shown = place.qlop("dumps", "lis")
    assert shown.returncode == 0, shown.stderr
    assert "verified in lis-test" in shown.stdout

    checked = " ".join(place.qlop("doctor").stdout.split())
    assert re.search(r"Dump lis: lis-db has postgresql (\S+), and lis-test has \1\.", checked)

    before = json.loads(place.qlop("restore-test", "report", "--json").stdout)["tests"][-1]
    tested = place.qlop("restore-test", "lis", "--dump", "--json")
    after = json.loads(tested.stdout)["tests"][-1]
    assert (after["guest"], after["result"]) == ("lis (dump)", "passed")
    assert after["lost_s"] > before["lost_s"]
    assert after["recovery_s"] > 0


@pytest.mark.parametrize("hospital", [servers.mariadb], indirect=True)
def test_plain_level_is_named_and_its_way_around_replace_works(hospital: Hospital) -> None:
    place, source = hospital.place, hospital.source
    shell = Shell(directory=place.home, environment=place.environment)
    place.confirm_missing()
    hospital.declare(engine="mysql")
    with served.run_daemon(place) as daemon:
        wait_until(lambda: status_of(daemon).get("verified_at"), why=lambda: status_of(daemon))

        status = status_of(daemon)
        assert (status["level"], status["dumps"][0]["level"]) == ("plain", "plain")
        assert "values" in status["dumps"][0]["kinds_not_compared"]
        shown = " ".join(shell.run("qlop dumps").split())
        assert " ago, rows only counted Newest dump: Plain level (MariaDB " in shown
        assert "Not compared: values, definitions, triggers" in shown
        assert "Write `engine: mariadb`." in " ".join(place.qlop("doctor").stdout.split())

        source.sql(f"{servers.ALL['mariadb']}; DELETE FROM lis.patients")
        restore = "qlop restore-dump lis --into lis-db --yes"
        refusal = " ".join(shell.run(f"{restore} --database lis --replace", code=1).split())
        shell.run(f"{restore} {refusal.split('`')[1]}")
        assert source.sql("SELECT count(*) FROM lis_restored.patients") == "2"
        source.sql(refusal[refusal.index("DROP DATABASE") :])
        shell.run(restore)
        assert source.sql("SELECT count(*) FROM lis.patients") == "2"


@pytest.mark.guide("dumps.md", "Restore a dump")
def test_dumps_are_taken_verified_and_restored_and_each_printed_remedy_works(
    guide: Guide, hospital: Hospital, tmp_path: Path
) -> None:
    place, source, key = hospital.place, hospital.source, tmp_path / "age.key"
    names = {"--into simrs-db": "--into lis-db", "simrs-db": "lis", "simrs": "lis"}
    shell = Shell(directory=place.home, environment=place.environment, replace=names)
    (offline := tmp_path / "offline.key").write_text(f"{OFFLINE_KEY}\n")
    source.sql("INSERT INTO patients SELECT generate_series(3, 40)", "lis")
    place.confirm_missing()
    hospital.declare()

    def remedies(text: str) -> list[str]:
        return " ".join(text.split()).split("`")[1::2]

    with served.run_daemon(place) as daemon:
        wait_until(
            lambda: status_of(daemon).get("verified_at"),
            why=lambda: (status_of(daemon), daemon.log()[-3000:]),
        )
        first = status_of(daemon)["verified_at"]
        check_first_dump_is_shown_and_tested_again(place, daemon)

        copy = guide.take("restore-dump")
        refusal = shell.run(copy, code=1)
        assert "Type the name" not in refusal
        source.sql(remedies(refusal)[0])
        revoke = remedies(shell.run(copy, typed="lis-db\n"))[-1]
        assert source.sql("SELECT count(*) FROM patients", "lis_restored") == "40"
        again = ("restore-dump", "lis", "--into=lis-db", "--database=lis", "--as=lis_restored")
        assert "already exists" in place.qlop(*again, "--yes").stderr
        source.sql(revoke)
        shell.run("qlop dump lis")
        assert len(status_of(daemon)["dumps"]) == 2

        source.sql("DROP DATABASE lis_restored")
        source.sql("DELETE FROM patients WHERE id > 5", "lis")
        [accept] = remedies(shell.run("qlop dump lis"))
        assert accept == "qlop dumps lis --accept lis"
        assert "small," not in shell.run(accept)

        key.unlink()
        assert "age.key can't be read" in " ".join(place.qlop("doctor").stdout.split())
        key.touch(0o600)
        key.write_text(f"{OTHER_KEY}\n")
        hospital.declare(recipients={"test": public(OTHER_KEY), "offline": public(OFFLINE_KEY)})
        wait_until(lambda: [one["verified"] for one in status_of(daemon)["dumps"]] == [True] * 4)
        dumps = status_of(daemon)["dumps"]
        assert [one["needs_offline_key"] for one in dumps] == [True, True, True, False]
        assert not dumps[-1]["small"]
        assert place.qlop("dumps", "lis", "--try-key", str(key)).returncode == 1
        assert place.qlop("dumps", "lis", "--try-key", str(offline)).returncode == 0

        old = (
            "restore-dump",
            "lis",
            "--into=lis-test",
            "--database=lis",
            f"--at={first}",
            "--yes",
        )
        [append] = remedies(place.qlop(*old).stderr)
        subprocess.run(["sh", "-c", append.replace("OFFLINE_KEY_FILE", str(offline))], check=True)
        assert place.qlop(*old).returncode == 0
        assert hospital.test.sql("SELECT count(*) FROM patients", "lis") == "40"
    assert place.cluster.changes == []


@pytest.mark.guide("emergencies/damaged-database.md")
@pytest.mark.guide("emergencies/lost-rows.md")
@pytest.mark.guide("emergencies/deleted-guest.md#a-deleted-guest-with-newer-dumps")
def test_one_table_and_one_guest_come_back(guide: Guide, hospital: Hospital) -> None:
    place, source = hospital.place, hospital.source
    names = {"simrs-db --table simrs.pasien": "lis --table lis.patients", "yesterday": "today"}
    names |= {"restore simrs-db": "restore lis-db --wait"}
    names |= {"simrs-db --into simrs-db": "lis --into lis-db --yes", "simrs": "lis"}
    names |= {"2026-11-25T08:00": "today"}
    shell = Shell(directory=place.home, environment=place.environment, replace=names)
    place.confirm_missing()
    hospital.declare()
    with served.run_daemon(place) as daemon:
        wait_until(lambda: status_of(daemon).get("verified_at"))
        shell.run("qlop backup lis-db --storage nas --wait")

        source.sql("DROP TABLE patients", "lis")
        command = guide.take("--table")
        source.sql(shell.run(command, code=1).split("`")[1])
        create, drop = re.findall(r"(?ms)^-- .*?(?=\n\n|\Z)", shell.run(command).replace("\r", ""))
        source.sql(f"{create}\nINSERT INTO patients VALUES (3);", "lis")
        shell.run("qlop dump lis")
        source.sql(f"{drop}\nDELETE FROM patients WHERE id = 3", "lis")

        place.delete(10_011)  # It has the same MAC address, so the other guest could not start.
        place.delete(10_010)
        wait_until(lambda: "has newer data" in daemon.get("/status")[1])
        assert "`qlop restore lis-db --dumps`" in " ".join(
            place.qlop("explain", "lis-db").stdout.split()
        )
        assert "The old database lis is kept" in " ".join(guide.run(shell, "--dumps").split())
        assert source.sql("SELECT sum(id) FROM patients", "lis") == "6"

        guide.run(shell, "--as")
        assert source.sql("SELECT sum(id) FROM patients", "lis_restored") == "6"
