"""A DatabaseDump becomes a desired dump, or a finding says which line is wrong."""

from datetime import timedelta

import pytest

from qlop.manifest.load import load
from qlop.model.archives.retention import Retention
from qlop.model.features.dumps import DatabaseEngine, DesiredDump, LocalFolder, RemoteFolder
from qlop.model.messages.finding import Finding
from qlop.model.times.schedule import parse_schedule
from tests.manifest.trees import VM, cluster, loaded, only, service, tree

TEST = "age1yxa28nzwwh6axdzveruumxcnhtsps7umewcyy2d3aka49enna5rsqayzza"
OFFLINE = "age1lggyhqrw2nlhcxprm67z43rta597azn8gknawjehu9d9dl0jq3yqqvfafg"
SPEC = f"""\
service: lis-db
engine: postgresql
schedule: "02:15"
recipients: {{test: {TEST}, offline: {OFFLINE}}}
to: {{directory: /srv/dumps}}
testOn: lis-test
"""
SERVICES = (service(VM, "lis-db"), service(VM, "lis-test"))


def dump(spec: str = SPEC) -> str:
    return service(spec, "lis").replace("kind: Service", "kind: DatabaseDump")


def wrong(old: str, new: str) -> Finding:
    assert old in SPEC
    return only(loaded(*SERVICES, dump(SPEC.replace(old, new))))


def converted(spec: str) -> DesiredDump:
    result = load(tree(cluster("policy: {timezone: Asia/Jakarta}\n"), *SERVICES, dump(spec)))
    assert result.desired is not None, result.findings
    return result.desired.dumps[0]


def test_defaults_are_filled_in() -> None:
    found = converted(SPEC)

    assert found == DesiredDump(
        name="lis",
        guest=found.guest,
        engine=DatabaseEngine.POSTGRESQL,
        databases=(),
        schedule=parse_schedule("02:15", "Asia/Jakarta"),
        keep=Retention(),
        test_recipient=TEST,
        offline_recipient=OFFLINE,
        to=LocalFolder(path="/srv/dumps"),
        test_on=found.test_on,
        max_data_loss=timedelta(hours=24),
        origin=found.origin,
    )
    assert (found.guest, found.test_on) == ("lis-db", "lis-test")


def test_everything_can_be_said() -> None:
    more = (
        SPEC.replace("{directory: /srv/dumps}", "{sftp: {host: nas, user: qlop, path: /dumps}}")
        + "databases: [lis]\nkeep: {daily: 7}\nmaxDataLoss: 30h\nscratchTables: [tmp_*]\n"
    )
    found = converted(more)

    assert found.to == RemoteFolder(host="nas", port=22, user="qlop", path="/dumps")
    assert (found.databases, found.keep) == (("lis",), Retention(daily=7))
    assert found.max_data_loss == timedelta(hours=30)
    assert found.scratch_tables == ("tmp_*",)


@pytest.mark.parametrize(
    ("old", "new", "code", "text"),
    [
        ("service: lis-db", "service: lis-bd", "unknown-service", "there is no Service lis-bd"),
        ("testOn: lis-test", "testOn: lis-db", "contradiction", "testOn must be another service"),
        (OFFLINE, TEST, "contradiction", "both recipients are the same key"),
        (OFFLINE, OFFLINE[:-1] + "h", "malformed", "is not a valid public key of age"),
        (OFFLINE, "AGE-SECRET-KEY-1ABC", "malformed", "this is a private key"),
        (f", offline: {OFFLINE}", "", "missing", "offline is missing"),
        ("/srv/dumps", "srv/dumps", "malformed", "is not a valid absolute path"),
        ("{directory: /srv/dumps}", "{}", "contradiction", "expected either directory or sftp"),
        ('"02:15"', '"25:15"', "malformed", "25:15"),
        ("testOn:", "scratchTables: ['*.*']\ntestOn:", "malformed", "not a valid name of a table"),
        ("testOn:", "teston:", "unknown-key", "unknown key teston"),
    ],
)
def test_mistake_is_named(old: str, new: str, code: str, text: str) -> None:
    if code == "unknown-key":
        result = loaded(*SERVICES, dump(SPEC.replace(old, new)))
        found = next(one for one in result.findings if one.code == code)
    else:
        found = wrong(old, new)

    assert found.code == code
    assert text in found.text


def test_misspelt_service_is_suggested() -> None:
    assert wrong("service: lis-db", "service: lis-bd").hint == "did you mean lis-db?"


def test_one_of_several_guests_is_chosen_by_its_number() -> None:
    several = (service(VM + "replicas: 2\n", "lis-db"), SERVICES[1])

    assert (
        only(loaded(*several, dump())).hint == "write replica: 1, or the number of another guest"
    )
    chosen = loaded(*several, dump(SPEC + "replica: 2\n")).desired
    assert chosen is not None
    assert chosen.dumps[0].guest == "lis-db-2"
    absent = only(loaded(*several, dump(SPEC + "replica: 3\n")))
    assert absent.text == "service lis-db has no guest 3"


def test_change_of_a_dump_is_another_revision() -> None:
    without, plain = loaded(*SERVICES).desired, loaded(*SERVICES, dump()).desired
    other = loaded(*SERVICES, dump(SPEC.replace("02:15", "03:15"))).desired

    assert without is not None
    assert plain is not None
    assert other is not None
    assert len({without.revision, plain.revision, other.revision}) == 3
