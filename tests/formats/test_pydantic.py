"""Pydantic writes fields under their names in the code, so these names are pinned.

Without this, a renamed field of a record would silently get its default after an upgrade.
"""

import json
from dataclasses import is_dataclass
from typing import get_args, get_type_hints

import pytest
from pydantic import BaseModel

from qlop.adapters.journal import order_json, record_json
from qlop.features.drain.run.maintenance_file import Progress
from qlop.manifest.schema.documents import KINDS
from qlop.model.archives.archives import Archive
from qlop.model.features.dumps import DumpTask, StoredDump
from qlop.model.features.protections.replicas import LastSeen
from qlop.model.features.protections.report import ProtectionReport
from qlop.model.features.software import PatchRound
from qlop.model.history.incident import Incident
from qlop.model.history.records import JournalRecord
from qlop.model.messages.finding import Finding
from qlop.model.orders.orders import Order
from qlop.model.status.fleet_report import ClusterReport
from qlop.model.status.service_uptime import ServiceUptime
from qlop.model.status.window_work import WindowWork
from qlop.moving_in.server_record import ServerRecord
from qlop.moving_in.vm_plan import VmRecord
from qlop.reporting.notify.outbox import Outbox
from qlop.watch.oversight.run.memory import Memory
from qlop.watch.oversight.run.node_memory import NodeMemory
from tests.formats.classes import PINNED, check_pinned, names_of, reached, types_in
from tests.model.orders.test_renames import sample

FILES = {
    "damaged-backup": Archive, "dump": StoredDump, "dump-task": DumpTask, "failover": LastSeen,
    "fleet-report": ClusterReport, "maintenance": Progress, "outbox": Outbox, "oversight": Memory,
    "server-copy": ServerRecord, "uptime": ServiceUptime, "vm-copy": VmRecord, "warning": Finding,
    "incident": Incident, "nodes": NodeMemory, "protections": ProtectionReport, "patching": PatchRound,
    "windows": WindowWork,
}  # fmt: skip


def keys_of_value(path, value):
    if isinstance(value, dict) and value:
        for key, item in value.items():
            yield from keys_of_value(f"{path}.{key}", item)
    elif isinstance(value, list) and value:
        for item in value:
            yield from keys_of_value(path, item)
    else:
        yield path


def keys_of_type(path, hint, within=()):
    for kind in types_in(hint):
        if kind in within:  # A notice contains notices.
            continue
        if is_dataclass(kind) or issubclass(kind, BaseModel):
            hints = get_type_hints(kind)
            for name in names_of(kind):
                yield f"{path}.{name}"
                yield from keys_of_type(f"{path}.{name}", hints[name], (*within, kind))


def test_records_orders_and_files_keep_their_keys():
    keys = [key for name, kind in FILES.items() for key in keys_of_type(name, kind)]
    for word, kinds, form in (
        ("record", JournalRecord, record_json),
        ("order", Order, order_json),
    ):
        for kind in get_args(kinds):
            stored = json.loads(form.encode(sample(kind)))
            del stored["format"]
            keys += keys_of_value(f"{word}.{stored.pop(word)}", stored)

    check_pinned("keys.txt", keys)


@pytest.mark.slow  # imports all of qlop
def test_keys_of_manifests_keep_their_order_in_revisions():
    """A new key may have any place, because a revision has only keys with a value."""
    specs = [kind.model_fields["spec"].annotation for kind in KINDS.values()]
    found = [names_of(one) for one in reached(specs) if issubclass(one, BaseModel)]
    pinned = (PINNED / "manifests.txt").read_text(encoding="utf-8").splitlines()

    for keys in map(str.split, pinned):
        assert keys in [[key for key in one if key in keys] for one in found]
    check_pinned("manifests.txt", [*pinned, *(" ".join(one) for one in found if one)])
