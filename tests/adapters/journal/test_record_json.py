"""Journal records are read back as they were written, and invalid ones are refused."""

import json
from dataclasses import replace

import pytest

from qlop.adapters.journal import record_json
from qlop.adapters.journal.json_values import RecordError
from qlop.model.action.verb import Verb
from qlop.model.archives.retention import Retention, RetentionApproved, RetentionPolicy
from qlop.model.desired.commit import Commit
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.records import JournalRecord, Outcome
from qlop.model.ids import ObjectId, ServiceName
from tests.adapters.journal.records import (
    at,
    dispatched,
    finished,
    intended,
    object_intended,
    sighting,
    tombstone,
    tombstone_cleared,
)
from tests.cycle.executor.planned import GUEST_VERBS

COMMIT = Commit(id="5d3c", author="Anï", at=at(0), subject="Give it more memory")
CLONE = intended(0, Verb.CLONE, expects={"kept": "é\n"})
RECORDS: tuple[JournalRecord, ...] = (
    CLONE,
    dispatched(1, CLONE),
    dispatched(1, CLONE, None),
    finished(2, CLONE),
    replace(finished(2, CLONE, Outcome.FAILED, "transient"), without_effect=True),
    tombstone(3),
    tombstone_cleared(4),
    sighting(5),
    object_intended(6),
    RetentionApproved(
        at=at(6),
        service=ServiceName("simrs"),
        name=ObjectId("retention/simrs/backups"),
        keys=("backup/10001",),
        policy=RetentionPolicy(keep=Retention(daily=3), cron="30 2 * * *", place="nas"),
    ),
    CommitActive(at=at(7), commit=COMMIT, services=(ServiceName("simrs"),)),
    CommitDone(at=at(8), commit=COMMIT),
)
WRITTEN_BY_0_1 = (
    '{"format":1,"at":"2026-11-24T04:00:00+00:00","action":"simrs-1/clone/a1","attempt":1,'
    '"record":"intended","cycle":"c1","verb":"clone","subject":"simrs-1","service":"simrs",'
    '"index":1,"vmid":10001,"kind":"qemu","node":"pve1","target":"pve2",'
    '"reason":"it should run","summary":"clone simrs-1",'
    '"witness":"uuid:11111111-2222-5333-8444-555555555555","source":9000,'
    '"expects":{"kept":"é\\n"},"takes":["node:pve1"]}'
)


@pytest.mark.parametrize("entry", RECORDS)
def test_saved_record_is_read_back(entry: JournalRecord) -> None:
    assert record_json.decode(record_json.encode(entry)) == entry


@pytest.mark.parametrize("verb", GUEST_VERBS)
def test_record_of_each_verb_is_read_back(verb: Verb) -> None:
    entry = intended(0, verb)

    assert record_json.decode(record_json.encode(entry)) == entry


def test_record_keeps_the_names_of_its_first_format() -> None:
    written = json.loads(record_json.encode(CLONE))

    assert written | json.loads(WRITTEN_BY_0_1) == written | {
        "format": 1,
        "at": "2026-11-24T04:00:00+00:00",
    }


NEW_IN_FORMAT = {
    1: "assign-pool clone configure create delete-snapshot destroy migrate reboot"
    " regenerate-cloud-init resize resume shutdown snapshot start",
    2: "hand-over replace rollback",
    4: "add edit remove",
    5: "back-up check-software delete-backup delete-copy protect-backup provision reset restart"
    " restart-unit restore set-servers stop-copy update-packages write-file",
    6: "clean-identity make-template",
    7: "delete-old-disk grow-file-systems move-disk",
}
"""The actions that the released readers of each format know first. Never add one to a row."""


def test_new_action_needs_a_new_format() -> None:
    """So an older qlop says that a newer one wrote the journal, and not that it is damaged."""
    released = " ".join(NEW_IN_FORMAT.values()).split()
    new = {verb.value for verb in Verb} - {*released}

    written = json.loads(record_json.encode(intended(0, Verb.START)))["format"]

    assert not new or written > max(NEW_IN_FORMAT)


@pytest.mark.parametrize("verb", GUEST_VERBS)
def test_action_that_was_stored_with_a_too_old_format_is_read(verb: Verb) -> None:
    fields = json.loads(record_json.encode(intended(0, verb))) | {"format": 1}

    assert record_json.decode(json.dumps(fields)) == intended(0, verb)


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        pytest.param({"gone": ["ten"]}, "gone.0 is invalid", id="invalid-vmid"),
        pytest.param({"guests": [{"vmid": 1}]}, "guests.0.kind is invalid", id="incomplete-guest"),
        pytest.param({"at": "2026-11-24T04:00:00"}, "at has no time zone", id="time-without-zone"),
    ],
)
def test_invalid_record_of_guests_is_refused(change: dict[str, object], complaint: str) -> None:
    fields = json.loads(record_json.encode(sighting(0))) | change

    with pytest.raises(RecordError, match=complaint):
        record_json.decode(json.dumps(fields))


def test_missing_effect_is_read_from_the_message_of_an_old_journal() -> None:
    """qlop 0.1 had no field for this, only the message."""
    message = "the task ended well, but scsi0 has only 8 bytes"
    old = replace(finished(1, CLONE, Outcome.FAILED, "transient"), message=message)
    fields = json.loads(record_json.encode(old))
    del fields["without_effect"]

    assert record_json.decode(json.dumps(fields)) == replace(old, without_effect=True)


def test_shut_path_is_read_from_the_message_only_in_an_old_journal() -> None:
    message = "the change was undone, because it shut a declared path: wards to 10.0.20.11:80"
    record = replace(finished(1, CLONE, Outcome.FAILED, "invalid"), message=message)
    fields = json.loads(record_json.encode(record))
    del fields["has_shut_path"]

    assert record_json.decode(json.dumps(fields)) == replace(record, has_shut_path=True)
    assert record_json.decode(record_json.encode(record)) == record


def test_unknown_fields_are_ignored() -> None:
    fields = json.loads(WRITTEN_BY_0_1) | {"mood": "good"}

    assert record_json.decode(json.dumps(fields)) == CLONE


@pytest.mark.parametrize(
    ("change", "complaint"),
    [
        pytest.param({"format": 8}, "format 8 is newer than this qlop reads (7)", id="newer"),
        pytest.param({"format": True}, "invalid format number: True", id="invalid-format"),
        pytest.param({"record": "regretted"}, "unknown kind of record", id="unknown-kind"),
        pytest.param({"verb": "explode"}, "verb is invalid", id="unknown-verb"),
        pytest.param({"vmid": "10001"}, "vmid is invalid", id="wrong-type"),
        pytest.param({"at": "2026-11-24T04:00:00"}, "at has no time zone", id="time-without-zone"),
        pytest.param({"at": "today"}, "at is invalid", id="invalid-time"),
        pytest.param({"takes": [1]}, "queues.0 is invalid", id="wrong-item"),
        pytest.param({"expects": {"a": 1}}, "expects.a is invalid", id="wrong-value"),
    ],
)
def test_invalid_record_is_refused(change: dict[str, object], complaint: str) -> None:
    with pytest.raises(RecordError) as refusal:
        record_json.decode(json.dumps(json.loads(WRITTEN_BY_0_1) | change))

    assert complaint in str(refusal.value)


@pytest.mark.parametrize("text", ["", "{", "[]", "null", '{"format":1,"record":"finished"}'])
def test_incomplete_record_is_refused(text: str) -> None:
    with pytest.raises(RecordError):
        record_json.decode(text)
