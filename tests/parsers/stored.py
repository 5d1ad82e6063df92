"""The parsers for files that qlop writes and reads again. A disk or a person can damage them."""

from collections.abc import Mapping
from pathlib import Path

import orjson
from pydantic import TypeAdapter

from qlop.cli.applying import plan_file
from qlop.cli.commands.moving_in import records
from qlop.cli.printing.terminal import CommandError
from qlop.features.dumps.run.failure import DumpError
from qlop.features.dumps.run.postgresql import server as postgresql
from qlop.guest_programs import report, waf
from qlop.moving_in.server_record import ServerRecord
from qlop.moving_in.vm_plan import VmRecord
from qlop.ports import Json
from qlop.reporting.notify.outbox import Outbox
from tests.parsers.parser import Parser, as_bytes


def _text(document: Json) -> str:
    return orjson.dumps(document).decode()


def _record(kind: type[ServerRecord | VmRecord], example: Json) -> Parser:
    form = TypeAdapter[object](kind)
    return Parser(
        lambda text: records.parse(Path(), form, as_bytes(text)),
        _text(example),
        (CommandError,),
        records.BYTES_MAX,
    )


def _report(text: str) -> object:
    """Use the report as the programs do at their start."""
    found = report.parse(as_bytes(text))
    peers = {one["key"]: 1.5 - one["seen_at"] for one in found.get("peers", ())}
    causes = waf.Collector(found.get("causes", ())).take()[1]
    return all([1.5 - found.get("at", 0), [*found.get("events", ())], peers, causes])


STORED: Mapping[str, Parser] = {
    "record of a server": _record(
        ServerRecord,
        {
            "id": "a",
            "request": {"host": "b", "port": 22},
            "guest": {"name": "c", "hardware_id": "d", "address": "e", "macs": ["f"]},
            "source_macs": [],
            "mounts": ["/"],
            "units": [],
            "schedulers": [],
            "databases": [{"engine": "mariadb", "unit": "g", "program": "h", "folder": "/i"}],
            "addresses": None,
            "step": "done",
        },
    ),
    "record of a VM": _record(
        VmRecord,
        {
            **dict.fromkeys(("id", "name", "old_node", "node", "backup_storage", "storage"), "a"),
            "identity": ["b"],
            "old_vmid": 100,
            "vmid": 101,
            "was_running": True,
            "boots": False,
        },
    ),
    "report in a gateway": Parser(
        _report,
        '{"at":1.25,"error":"","events":[{"run":"a","number":1,"at":1,"event":"b"}],'
        '"peers":[{"key":"a","name":"b","has_access":true,"seen_at":1,"client":""}],'
        '"causes":[{"address":"a","rule":1,"path":"/","field":"","count":1}]}',
        limit=report.BYTES_MAX,
    ),
    "outbox": Parser(
        lambda text: Outbox.model_validate_json(as_bytes(text)),
        '{"notices":[{"problem":{"key":"a","topic":"holds","title":"b"},'
        '"since":"2026-11-24T00:00:00Z"}],"first":1,"positions":{"a":1}}',
        (ValueError,),
    ),
    "plan file": Parser(
        lambda text: plan_file.parse(Path(), as_bytes(text)),
        '{"format":"qlop-plan/2","fingerprint":"a","revision":"b","later":[],"actions":[{"id":"c",'
        '"summary":"d","subject":"e","verb":"clone","vmid":100,"kind":"vm","node":"f",'
        '"impact":"none","details":{"target":"g","set":{"h":"i:vm-100-disk-0"}}}]}',
        (CommandError,),
        plan_file.BYTES_MAX,
    ),
    "properties of a database": Parser(
        postgresql.database_options,
        '{"encoding":6,"datcollate":"C","datctype":"C","datlocprovider":"i","datlocale":"id"}',
        (DumpError,),
    ),
}
