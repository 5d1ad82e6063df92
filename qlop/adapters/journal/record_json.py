"""Write journal records as JSON, and read the records of this and older versions.

Records of a newer format are refused, because a wrong guess could repeat an action. Unknown fields
are ignored, so a new field does not need a new format. Each record has the oldest format that
supports it.
"""

import re
from collections.abc import Mapping
from datetime import timedelta
from functools import cache

from pydantic_core import SchemaValidator, core_schema

from qlop.adapters.journal.json_values import (
    NewerRecordError,
    RecordError,
    from_fields,
    line_validator,
    read_object,
    to_fields,
    to_line,
)
from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.archives.retention import RetentionApproved
from qlop.model.features.drain import Home
from qlop.model.features.firewall import AccessProbed
from qlop.model.features.healing import Recovered, StepDue
from qlop.model.features.load_tests import LoadTested
from qlop.model.features.restore_tests import CopyChecked, RestoreTested
from qlop.model.guest.impact import Impact
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.records import (
    Dispatched,
    Finished,
    GuestsSeen,
    Intended,
    JournalRecord,
    ObjectIntended,
    Tombstone,
    TombstoneCleared,
)
from qlop.model.history.trial import TrialJudged
from qlop.model.history.uptime import Heartbeat

FORMAT = 7
"""The format of new records. It changes with each new action or record that an older qlop would misread."""

_KINDS: Mapping[type[JournalRecord], str] = {
    Intended: "intended",
    Dispatched: "dispatched",
    Finished: "finished",
    Tombstone: "tombstone",
    TombstoneCleared: "reprieve",
    TrialJudged: "judged",
    GuestsSeen: "guests-seen",
    Heartbeat: "heartbeat",
    ObjectIntended: "object-intended",
    AccessProbed: "access-probed",
    CopyChecked: "copy-checked",
    RestoreTested: "restore-tested",
    LoadTested: "load-tested",
    StepDue: "step-due",
    Recovered: "recovered",
    CommitActive: "commit-active",
    CommitDone: "commit-done",
    Home: "home",
    RetentionApproved: "retention-approved",
}
"""The name of each kind in the journal."""

_KINDS_BY_NAME = {name: kind for kind, name in _KINDS.items()}

KIND_NAMES = frozenset(_KINDS_BY_NAME)

_FREQUENT = {
    f'{{"format":{version},"record":"{_KINDS[kind]}"': kind
    for kind in (Intended, Dispatched, Finished)
    for version in range(1, FORMAT + 1)
}
"""The kinds that fill an old journal, by the text before their time."""

_STORED_NAMES = {
    "hardware_id": "witness",
    "outcome": "ending",
    "queues": "takes",
    "role": "part",
    "result": "judgment",
}
"""Fields that have another name in the journal: the one of the first version."""

_FIELD_NAMES = {stored: name for name, stored in _STORED_NAMES.items()}

_NO_EFFECT_0_1 = "the task ended well, but"
"""The start of the message of a task without effect in journals of qlop 0.1."""

_OLD_WRITE = re.compile(r"configure [^:]*: (.*)", re.DOTALL)
_OLD_MOUNT = re.compile(r"\bnew mount point (mp\d+)")
_OLD_EDIT = "the guest differs from its manifest"

_OLD_SHUT_PATH = "the change was undone, because it shut a declared path"
"""Older versions marked a failed trial of firewall rules only by this start of its message."""


def encode(record: JournalRecord) -> str:
    """Return ``record`` as one line of JSON."""
    fields = {_STORED_NAMES.get(name, name): value for name, value in to_fields(record).items()}
    if isinstance(record, Intended):
        fields["impact"] = record.impact.name.lower()
    elif isinstance(record, Heartbeat):
        fields["uptime_us"] = record.uptime // timedelta(microseconds=1)
    return to_line({"format": FORMAT, "record": _KINDS[type(record)]} | fields)


def decode(text: str) -> JournalRecord:
    """Return the record in ``text``, which ``encode`` wrote.

    Raises:
        RecordError: if there is none, or if it has a newer format.
    """
    return _decode_frequent(text) or decode_any(text)


def _decode_frequent(text: str) -> JournalRecord | None:
    """Return the record of an action several times faster. None if it needs ``decode_any``."""
    kind = _FREQUENT.get(text[: text.find(',"at":')])
    if kind is None:
        return None
    try:
        record: JournalRecord = _validator(kind).validate_json(text, strict=True)
    except ValueError, KeyError:
        return None
    if type(record) is Finished:
        return None if record.message else record
    return None if type(record) is Intended and record.verb is Verb.CONFIGURE else record


@cache
def _validator(kind: type) -> SchemaValidator:
    impacts = {one.name.lower(): one for one in Impact}
    impact = core_schema.no_info_after_validator_function(
        impacts.__getitem__, core_schema.str_schema()
    )
    at = core_schema.datetime_schema(tz_constraint="aware")
    return line_validator(kind, _STORED_NAMES, {"at": at, "impact": impact})


def decode_any(text: str) -> JournalRecord:
    """Do what ``decode`` does, for each kind of record and each version of qlop."""
    found = read_object(text)
    version = found.get("format")
    if type(version) is not int or version < 1:
        raise RecordError(f"invalid format number: {version!r}")
    if version > FORMAT:
        raise NewerRecordError(f"format {version} is newer than this qlop reads ({FORMAT})")
    kind = _KINDS_BY_NAME.get(str(found.get("record")))
    if kind is None:
        raise RecordError(f"unknown kind of record: {found.get('record')!r}")
    fields = {_FIELD_NAMES.get(name, name): value for name, value in found.items()}
    return from_fields(kind, fields | _converted(fields) | _of_old_write(fields))


def _of_old_write(fields: Mapping[str, object]) -> dict[str, object]:
    """Return the fields of a write of options that older versions had only in its sentences."""
    expects = fields.get("expects", {})
    if fields.get("verb") != "configure" or not isinstance(expects, dict):
        return {}
    summary, reason = str(fields.get("summary")), str(fields.get("reason"))
    lacking: dict[str, str] = {}
    if expect.WRITTEN.name not in expects and (found := _OLD_WRITE.fullmatch(summary)):
        lacking |= expect.WRITTEN.of(found[1])
        if reason.startswith(_OLD_EDIT):
            lacking |= expect.EDIT.of("1")
    mounts = _OLD_MOUNT.findall(f"{summary} {reason}")
    if mounts and expect.NEW_MOUNTS.name not in expects:
        lacking |= expect.NEW_MOUNTS.of(sorted({*mounts}))
    return {"expects": expects | lacking} if lacking else {}


def _converted(fields: Mapping[str, object]) -> dict[str, object]:
    """Return the fields whose values have another form in the journal than in the code."""
    match fields:
        case {"record": "intended", "impact": str(impact)}:
            if impact.upper() not in Impact.__members__:
                raise RecordError(f"unknown impact: {impact!r}")
            return {"impact": Impact[impact.upper()]}
        case {"record": "heartbeat", "uptime_us": int(uptime)} if abs(uptime) < 2**63:
            return {"uptime": str(timedelta(microseconds=uptime))}
        case {"record": "finished", "message": str(message)} if message.startswith(_NO_EFFECT_0_1):
            return {"without_effect": True}
        case {"record": "finished", "message": str(message)} if "has_shut_path" not in fields:
            return {"has_shut_path": message.startswith(_OLD_SHUT_PATH)}
        case _:
            return {}
