"""``qlop prepare dump`` chooses a test guest for each server, and keeps the settings."""

from pathlib import Path

import pytest

from qlop.cli.prepare.database_guest import parse
from qlop.cli.prepare.databases import source_in
from qlop.cli.prepare.own_machine import with_sections
from qlop.cli.prepare.wishes import Engine
from qlop.cli.printing.terminal import CommandError

MARIADB_10_6 = "mysql_family 10.6.18-MariaDB-0ubuntu0.22.04.1\t4096"
POSTGRESQL = "postgresql 15.8 4096 C C.UTF-8"


@pytest.mark.parametrize(
    ("answer", "engine", "system"),
    [
        ("mysql_family 11.8.3-MariaDB-0+deb13u1\t0", "mariadb", "debian-13 mariadb-server"),
        ("mysql_family 10.3.39-MariaDB\t0", "mariadb", "debian-13 mariadb-server"),
        ("mysql_family 5.7.44-log\t0", "mysql", "debian-13 mariadb-server"),
        ("mysql_family 8.0.39\t0", "mysql", "ubuntu-24.04 mysql-server"),
        (MARIADB_10_6, "mariadb", ""),
        (POSTGRESQL, "postgresql", "debian-12 postgresql"),
        ("postgresql 17.2 1 C id_ID.UTF-8", "postgresql", "debian-13 postgresql locales-all"),
        ("postgresql 14.2 1 en_US.UTF-8", "postgresql", ""),
    ],
)
def test_image_has_a_server_that_can_test_the_dumps(answer: str, engine: str, system: str) -> None:
    source = source_in("db", parse(answer), None)

    assert (source.engine, " ".join(source.system())) == (engine, system)


def test_only_the_plain_level_is_tested_by_another_version() -> None:
    found, other = parse(MARIADB_10_6), parse("mysql_family 11.8.3-MariaDB\t0").servers[0]

    assert not source_in("db", found, None).is_tested_by(other)
    assert source_in("db", found, Engine.MYSQL).is_tested_by(other)


def test_person_chooses_between_two_servers() -> None:
    found = parse(f"{MARIADB_10_6}\n{POSTGRESQL}\n")

    with pytest.raises(CommandError, match="two database servers"):
        source_in("db", found, None)
    assert source_in("db", found, Engine.POSTGRESQL).server.title == "PostgreSQL 15.8"


@pytest.mark.parametrize("text", ["{interval: 5s}\n", "dumps:\n", "  interval: 5s\n"])
def test_settings_that_take_no_lines_are_refused(tmp_path: Path, text: str) -> None:
    (file := tmp_path / "qlop.yaml").write_text(text)

    with pytest.raises(CommandError) as refusal:
        with_sections(file, {"dumps": {"key_file": "/key"}})
    assert refusal.value.remedy.endswith("dumps:\n  key_file: /key")
