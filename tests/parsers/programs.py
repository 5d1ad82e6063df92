"""The parsers for the output of other programs and servers, and those that run in guests."""

from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial

import orjson

from qlop.controller.moving_in import machine
from qlop.controller.moving_in.failure import CopyError
from qlop.dumps import archive, mariadb_scripts, postgresql_scripts
from qlop.dumps.database_server import Purpose
from qlop.guest_programs import vpn, waf
from qlop.model import local_time
from qlop.remote.guest_shell import OUTPUT_BYTES_MAX
from qlop.sources import forge, git_reports
from tests.parsers.parser import Parser, as_bytes

NOW = datetime(2026, 11, 24, tzinfo=UTC)
_SERVER = postgresql_scripts.Server(
    roles=frozenset({"b"}), tablespaces=frozenset(), own_role="c", version=16
)
_FACTS = (
    "system debian 12 x86_64\nconnection a 1 10.0.0.1 22\nmac a\naddress eth0 inet 10.0.0.1/24 dynamic\n"
    "mount ext4 /a\\x20b\nfstab ext4 /a\nprogram rsync\nid a\nactive b\nprocess postgres 1"
)
_FILE = {"name": "a", "size": 1, "sha256": "b"}
_AUDIT_RECORD = {
    "request": {"uri": "/a", "method": "GET"},
    "messages": [{"details": {"ruleId": "1", "data": " found within ARGS:a: b"}}],
    "host_ip": "10.0.0.1",
    "client_ip": "10.0.0.2",
    "producer": {"secrules_engine": "Enabled"},
}


def _of_machine(parse: Callable[[list[str]], object], example: str) -> Parser:
    def read(text: str) -> object:
        return machine.parsed("a", parse, as_bytes(text).decode(errors="replace").splitlines())

    return Parser(read, example, (CopyError,), OUTPUT_BYTES_MAX)


def _mariadb_accounts(script: str) -> object:
    return mariadb_scripts.accounts(script, script, "`a`"), mariadb_scripts.test_accounts(
        script, ""
    )


def _dump(text: str) -> object:
    dump = archive.parse_description(as_bytes(text))
    return dump and (dump.began_at.astimezone(UTC) < NOW, NOW - dump.ended_at)


def _audit_log(text: str) -> object:
    collector = waf.Collector()
    collector.read([as_bytes(text)])
    return collector.take()[1]


def _fleet_report(text: str) -> object:
    report = git_reports.parse_report(as_bytes(text).decode(errors="replace"))
    if isinstance(report, str):
        return None
    return report.is_outdated(NOW), local_time.local_text(report.at, "Asia/Jakarta")


PROGRAMS: Mapping[str, Parser] = {
    "accounts of MariaDB": Parser(
        _mariadb_accounts,
        "CREATE USER IF NOT EXISTS `a``b`@`%`;\nGRANT SELECT ON `c`.* TO `a``b`@`%`;\nGRANT `d` TO PUBLIC;",
    ),
    "accounts of PostgreSQL": Parser(
        partial(postgresql_scripts.accounts, server=_SERVER, purpose=Purpose.USE),
        "-- a\n\\b\nCREATE ROLE \"a\";\nCOMMENT ON ROLE a IS ';';\nGRANT a TO b GRANTED BY c;\nCREATE TABLESPACE d;",
    ),
    "database of PostgreSQL": Parser(
        partial(postgresql_scripts.database, purpose=Purpose.USE),
        'SET SESSION a;\nALTER ROLE a IN DATABASE "b" SET c;\nGRANT ALL ON DATABASE b TO a;',
    ),
    "description of a dump": Parser(
        _dump,
        orjson.dumps(
            {
                "guest": "a",
                "engine": "mariadb",
                "server_version": "1",
                "began_at": NOW,
                "ended_at": NOW,
                "databases": [],
                "accounts": _FILE,
            }
        ).decode(),
    ),
    "facts of a server": _of_machine(machine.parse_facts, _FACTS),
    "databases of a server": _of_machine(
        partial(machine.parse_databases, machine.parse_facts(_FACTS.splitlines())),
        "postgresql a b /c\nfile /d/e\nfile /c/f",
    ),
    "settings of the VPN": Parser(
        lambda text: vpn.parse(text).admitted(1),
        "public-key a\nkey-file b\nport 1\naddress c\nunconfirmed 9\npeer d e f 2",
        (ValueError,),
    ),
    "audit log of the WAF": Parser(
        _audit_log, orjson.dumps({"transaction": _AUDIT_RECORD}).decode()
    ),
    "report of a cluster": Parser(
        _fleet_report,
        '{"at": "2026-12-31T23:00:00Z", "after": ["a"], "passed": {"b": "c"}, "guests": 1}',
        limit=git_reports.REPORT_BYTES_MAX,
    ),
    "pull request": Parser(
        lambda text: forge.parse_pull_request(forge.parse_answer(as_bytes(text))),
        '{"number": 1, "head": {"sha": "a"}, "base": {"ref": "b"}}',
        (forge.ForgeError,),
        forge.ANSWER_BYTES_MAX,
    ),
}
