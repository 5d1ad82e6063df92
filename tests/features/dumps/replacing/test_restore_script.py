"""The script in the folder of a dump restores it without qlop."""

import os
import re
import subprocess
from functools import partial
from pathlib import Path

import pytest

from qlop.features.dumps.run import archive
from tests.features.dumps import servers
from tests.features.dumps.replacing.ward import Ward, numbers, taken
from tests.features.dumps.servers import USER
from tests.features.dumps.site import OFFLINE_KEY
from tests.guides.guide import Guide

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real database servers
    pytest.mark.timeout(300),
]


@pytest.mark.guide("emergencies/only-a-dump.md")
def test_commands_in_the_folder_restore_a_dump_without_qlop(
    guide: Guide, dumped: Ward, tmp_path: Path
) -> None:
    (tmp_path / "offline.key").write_text(OFFLINE_KEY)
    [file] = dumped.root.rglob(archive.RESTORE_SCRIPT)
    script = re.sub(r"/mnt/\S+Z", str(file.parent), guide.take()).replace("/root", str(tmp_path))

    with getattr(servers, dumped.live.engine)(servers.ALL) as new:
        first, second = (
            subprocess.run(
                ["bash", "-ec", script], env=os.environ | dict(new.environment),
                capture_output=True, text=True, check=False,
            )
            for _ in range(2)
        )  # fmt: skip

        assert (first.returncode, first.stderr) == (0, "")
        assert "ERROR" not in first.stdout
        assert second.returncode != 0
        if new.engine == "mariadb":  # The accounts have the passwords of the dumped server now.
            with (new.folder / "my.cnf").open("a") as settings:
                settings.write("password=secret\n")
        new.sql("INSERT INTO reg VALUES (3)", "ward")
        assert numbers(new, table="audit") == {1, 3}
        assert new.sql("SELECT * FROM highest", "ward") == "3"
        if new.engine == "postgresql":
            assert new.sql("TABLE here; SET ROLE report; TABLE reg", "ward").split() == [*"a13"]
        else:
            assert new.sql(
                "SELECT length(image), @@character_set_database, @@max_allowed_packet FROM scans",
                "ward",
            ).split() == [str(9 * 1024**2), "latin1", str(16 * 1024**2)]
            assert "SELECT ON `ward`.`reg`" in new.sql("SHOW GRANTS FOR report@localhost")
            assert new.sql("SELECT password('secret')") in new.sql(
                f"SHOW CREATE USER {USER}@localhost"
            )


@pytest.mark.parametrize("engine", ["postgresql"], indirect=True)
def test_commands_in_the_folder_create_the_role_that_dumped(dumped: Ward, tmp_path: Path) -> None:
    source, key = dumped.pair.source.server, tmp_path / "offline.key"
    source.sql(f'CREATE DATABASE lab; GRANT CONNECT ON DATABASE lab TO "{USER}"')
    dumped.pair.take(tmp_path, "lab", "ward")
    key.write_text(OFFLINE_KEY)

    with servers.postgresql(servers.ALL) as new:
        new.sql(f'DROP ROLE "{USER}"')
        run = partial(
            subprocess.run, ["bash", *tmp_path.rglob(archive.RESTORE_SCRIPT), key],
            env=os.environ | dict(new.environment) | {"PGUSER": servers.ADMIN},
            capture_output=True, text=True, check=False,
        )  # fmt: skip

        done = run()
        assert (done.returncode, done.stderr, numbers(new)) == (0, "", {1})
        assert new.sql(f"SELECT rolcanlogin FROM pg_roles WHERE rolname = '{USER}'") == "f"

        new.sql("DROP DATABASE lab; ALTER ROLE report NOLOGIN")
        assert "already exists" in run().stderr
        assert new.sql("SELECT rolcanlogin FROM pg_roles WHERE rolname = 'report'") == "f"


def test_script_restores_archives_and_shared_sequences(ward: Ward, tmp_path: Path) -> None:
    live, key = ward.live, tmp_path / "offline.key"
    key.write_text(OFFLINE_KEY)
    script = {
        "postgresql": "ALTER DATABASE ward SET default_transaction_read_only = on",
        "mariadb": "CREATE SEQUENCE s; CREATE TABLE bills.b (a int DEFAULT nextval(ward.s))",
    }[live.engine]
    taken(ward, tmp_path, f"CREATE DATABASE bills; {script}", "bills")
    live.sql("DROP DATABASE bills; DROP DATABASE ward")
    command = ["bash", *tmp_path.rglob(archive.RESTORE_SCRIPT), key]
    subprocess.run(command, env=os.environ | dict(live.environment), check=True)
    assert numbers(live) == {2}
