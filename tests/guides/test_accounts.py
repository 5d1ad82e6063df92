"""The guides create users of Linux and of databases, with the rights that they promise."""

import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.features.dumps import servers
from tests.guides import not_run
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.packaging.machine import Machine, booted

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # starts servers


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with booted(tmp_path_factory.mktemp("machine")) as found:
        found.run(
            "mkdir -p /home /etc/skel /etc/pam.d; touch /etc/login.defs /etc/adduser.conf\n"
            "echo www-data:x:33: >> /etc/group\n"
            "printf '%s sufficient pam_rootok.so\\n' auth account > /etc/pam.d/other"
        )
        yield found


def as_root(machine: Machine, script: str) -> str:
    """Run a script in fakeroot, because a user namespace can't give files to other users."""
    lines = "\n".join(line for line in script.splitlines() if not not_run.is_listed(line))
    return machine.run(f"FAKEROOTDONTTRYCHOWN=1 fakeroot bash -ec {shlex.quote(lines)}")


@pytest.mark.guide("install.md#ssh-key", "On each node")
def test_user_on_a_node_does_not_own_its_keys(guide: Guide, machine: Machine) -> None:
    check = "id -Gn qlop-read; stat -c '%U %a' ~qlop-read/.ssh"

    assert as_root(machine, guide.take() + check).endswith("qlop-read www-data\nroot 750\n")


@pytest.mark.guide(
    "backups.md#database-dumps", "1. The guest with the database", "2. The test guest"
)
def test_account_for_dumps_can_write_only_in_the_test_guest(
    guide: Guide, machine: Machine, tmp_path: Path
) -> None:
    assert as_root(machine, guide.take("adduser") + "stat -c %U ~qlop/.ssh").endswith("qlop\n")

    rights = "SELECT pg_has_role(oid, 'pg_read_all_data', 'usage'), rolsuper FROM pg_roles WHERE rolname = 'qlop'"
    grants = "SHOW GRANTS FOR qlop@localhost"
    with servers.postgresql(servers.ALL) as postgresql, servers.mariadb(servers.ALL) as mariadb:
        shell = Shell(
            directory=tmp_path,
            environment={
                **postgresql.environment,
                **mariadb.environment,
                "PGDATABASE": "postgres",
            },
            replace={"runuser -u postgres -- ": ""},  # The current user is the administrator.
        )
        guide.run(shell, "pg_read_all_data")
        guide.run(shell, "GRANT SELECT")
        assert postgresql.sql(f"{rights}; DROP ROLE qlop") == "t|f"
        assert "GRANT SELECT" in mariadb.sql(f"{grants}; DROP USER qlop@localhost")

        guide.run(shell, "SUPERUSER")
        assert postgresql.sql(rights) == "t|t"
        assert "GRANT ALL" in mariadb.sql(grants)
