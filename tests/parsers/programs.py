"""The parsers for the output of other programs and servers, and those that run in guests."""

from base64 import b64encode
from collections.abc import Callable, Mapping
from datetime import UTC, datetime
from functools import partial

import orjson

from qlop.adapters.pve.parsers import parse_templates
from qlop.adapters.remote.guest_shell import ERRORS_BYTES_MAX, OUTPUT_BYTES_MAX
from qlop.daemon.web import uptime_kuma
from qlop.features.dumps.run import archive, failure
from qlop.features.dumps.run.database_server import Purpose
from qlop.features.dumps.run.mariadb import mariadb_scripts
from qlop.features.dumps.run.postgresql import postgresql_scripts
from qlop.features.load_tests.run import k6_script
from qlop.guest_programs import vpn, waf
from qlop.model.cluster.privileges import LEASE_HELD
from qlop.model.features.load_tests import Measurement
from qlop.model.ids import VmId
from qlop.model.times import local_time
from qlop.moving_in import databases, machine, rsync, server_checks
from qlop.moving_in.failure import CopyError
from qlop.ports import CommandResult, PortError
from qlop.sources import forge, git_command, git_reports
from qlop.upkeep.lease import etcd_store, peer_link
from tests import builders as b
from tests.features.load_tests.declared import BEGUN, TEST
from tests.parsers.parser import Parser, as_bytes

NOW = datetime(2026, 11, 24, tzinfo=UTC)
_SERVER = postgresql_scripts.Server(
    roles=frozenset({"b"}), tablespaces=frozenset(), own_role="c", version=16
)
_FACTS = (
    "system debian 12 x86_64\nconnection a 1 10.0.0.1 22\nmac a\naddress eth0 inet 10.0.0.1/24 dynamic\n"
    "mount ext4 /a\\x20b\nfstab ext4 /a\nprogram rsync\nid a\nactive b\nprocess postgres 1"
)
_MEASUREMENT = Measurement(record=BEGUN, test=TEST, address="a", runner=(b.PVE1, VmId(800)))
_LEASE = {"mod_revision": "1", "value": b64encode(LEASE_HELD.encode()).decode()}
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
    if dump is None:
        return None
    ages = [NOW - at.astimezone(UTC) for at in (dump.began_at, dump.ended_at)]
    return ages, dump.test and NOW - dump.test.at, float(dump.size), float(dump.row_count)


def _audit_log(text: str) -> object:
    collector = waf.Collector()
    collector.read([as_bytes(text)])
    return collector.take()[1]


def _fleet_report(text: str) -> object:
    report = git_reports.parse_report(as_bytes(text).decode(errors="replace"))
    if isinstance(report, str):
        return None
    return report.is_outdated(NOW), local_time.local_text(report.at, "Asia/Jakarta")


def _load_test(*, output: str = "", errors: str = "") -> object:
    result = CommandResult(status=k6_script.THRESHOLD_MISSED, output=output, errors=errors)
    return k6_script.judged(_MEASUREMENT, result)


def _lease_in_etcd(text: str) -> object:
    return etcd_store._entry_in(etcd_store._object_in(as_bytes(text)))  # noqa: SLF001 - its caller needs a server


PROGRAMS: Mapping[str, Parser] = {
    "boot of a template": Parser(
        parse_templates.parse_boot_report,
        """== result\n{"v1": {"errors": ["('scripts_user'", "('scripts_vendor'"]}}\n== host\na b\n"""
        "== addresses\n inet a\n== root\na\nb 1 2\n== log\nE: a\nFailed to run module scripts_user",
    ),
    "accounts of MariaDB": Parser(
        _mariadb_accounts,
        "CREATE USER IF NOT EXISTS `a``b`@`%`;\nGRANT SELECT ON `c`.* TO `a``b`@`%`;\nGRANT `d` TO PUBLIC;",
        limit=failure.TEXT_BYTES_MAX,
    ),
    "accounts of PostgreSQL": Parser(
        partial(postgresql_scripts.accounts, server=_SERVER, purpose=Purpose.USE),
        "-- a\n\\b\nCREATE ROLE \"a\";\nCOMMENT ON ROLE a IS ';';\nGRANT a TO b GRANTED BY c;\nCREATE TABLESPACE d;",
        limit=failure.TEXT_BYTES_MAX,
    ),
    "database of PostgreSQL": Parser(
        partial(postgresql_scripts.database, purpose=Purpose.USE),
        'SET SESSION a;\nALTER ROLE a IN DATABASE "b" SET c;\nGRANT ALL ON DATABASE b TO a;',
        limit=failure.TEXT_BYTES_MAX,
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
                "databases": [
                    {"name": "a", "file": _FILE, "rows": {"b": [1, 2]}, "properties": ""}
                ],
                "accounts": _FILE,
                "test": {"at": NOW, "guest": "b"},
            }
        ).decode(),
        limit=failure.TEXT_BYTES_MAX,
    ),
    "facts of a server": _of_machine(machine.parse_facts, _FACTS),
    "databases of a server": _of_machine(
        partial(machine.parse_databases, machine.parse_facts(_FACTS.splitlines())),
        "postgresql a b /c\nfile /d/e\nfile /c/f",
    ),
    "row counts": _of_machine(databases.parse_row_counts, "12 public.a\n0 public.b c"),
    "losses of a dump": _of_machine(databases.parse_losses, "float.a.b.c\nhistory.a.b"),
    "missing owners": _of_machine(server_checks.parse_missing_owners, "passwd:7:a:b\ngroup:7::"),
    "statistics of rsync": Parser(
        rsync.parse_statistics,
        "files transferred: 1,000\na\nTotal transferred file size: 2 bytes\nLiteral data: 3 bytes",
        limit=ERRORS_BYTES_MAX,
    ),
    "output of wg": Parser(
        vpn.parse_dump,
        "a\tb\t51820\toff\nc\t(none)\t[fe80::1%d]:1\t10.0.0.1/32\t1\t2\t3\toff\n",
        (ValueError,),
        vpn.DUMP_CHARS_MAX,
    ),
    "summary of k6": Parser(
        lambda text: _load_test(output=as_bytes(text).decode(errors="replace")),
        '{"missed":["a"],"figures":{"requests":1,"failed":0,"requests_per_s":1.5,"latency_ms":1,'
        '"response_ms":1,"response_p95_ms":1}}',
    ),
    "error of k6": Parser(lambda text: _load_test(errors=text), '{"msg": "a"}'),
    "error of git": Parser(
        lambda text: git_command.reason_in(as_bytes(text), 1), "warning: a\nfatal: b"
    ),
    "answer of etcd": Parser(
        _lease_in_etcd,
        orjson.dumps({"kvs": [_LEASE]}).decode(),
        (PortError,),
        etcd_store.HTTP.bytes_max,
    ),
    "answer of Uptime Kuma": Parser(
        lambda text: not uptime_kuma._refusal(200, as_bytes(text)),  # noqa: SLF001 - its caller needs a server
        '{"ok": true}',
        limit=uptime_kuma.HTTP.bytes_max,
    ),
    "update for a standby": Parser(
        lambda text: peer_link.Update.model_validate_json(as_bytes(text)),
        '{"process":"a","tokens":["b","c"],"batches":{"d":{"after":"1-e","replaces":true,"rows":[[1,"f"]]}}}',
        (ValueError,),
    ),
    "receipt of a standby": Parser(
        lambda text: peer_link.Receipt.model_validate_json(as_bytes(text)),
        '{"positions": {"a": "1-b"}, "problem": "c"}',
        (ValueError,),
        peer_link.HTTP.bytes_max,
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
        forge.HTTP.bytes_max,
    ),
}
