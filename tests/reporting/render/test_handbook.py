"""The handbook claims only what its facts prove."""

import re
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.archives.archives import Archives
from qlop.model.features.backups import BackupPolicy, BackupState, BackupStatus
from qlop.model.features.restore_tests import DesiredRestoreTest, RestoreTested, TestResult
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import History
from qlop.model.ids import ServiceName, StorageId
from qlop.model.observed.account import Account
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.reading import Known, Unknown
from qlop.model.status.guest_record import GuestRecords
from qlop.model.times.schedule import parse_schedule
from qlop.reporting.render.handbook import book
from qlop.reporting.render.handbook.facts import Facts
from tests import builders
from tests.builders import NOW, WEB
from tests.reporting.problems.statuses import with_file_systems

WANT, HAVE = builders.desired_guest(), replace(builders.guest(), tags="patient-data")
FACTS = Facts(
    desired=builders.desired(WANT),
    observed=builders.observed(HAVE),
    history=History(),
    managed={WANT.name: HAVE},
    backups={WANT.name: BackupStatus(guest=WANT.name, state=BackupState.UNDECLARED)},
    dumps_verified_at={},
    privileges=Unknown("not read"),
    operators=Unknown("not read"),
)
PASSED = RestoreTested(
    at=NOW,
    service=WEB,
    index=1,
    vmid=HAVE.vmid,
    name=WANT.name,
    run="1",
    backup="nas:backup/x",
    taken_at=NOW - timedelta(hours=2),
    begun_at=NOW,
    result=TestResult.PASSED,
    took=timedelta(minutes=3),
)
FAILED = replace(PASSED, result=TestResult.FAILED, message="does not boot")
INCOMPLETE = replace(PASSED, result=TestResult.NOT_VERIFIED, message="no space")


@pytest.mark.parametrize(
    ("tests", "shown", "is_open"),
    [
        ((), {"none recorded"}, True),
        ((INCOMPLETE,), {"none recorded", "no space"}, True),
        ((FAILED, PASSED), set(), False),
        ((PASSED, INCOMPLETE), {"no space"}, False),
        ((PASSED, FAILED, INCOMPLETE), {"does not boot", "no space"}, True),
    ],
)
def test_old_proof_does_not_hide_a_later_failure(
    tests: tuple[RestoreTested, ...], shown: set[str], *, is_open: bool
) -> None:
    files = book.files(replace(FACTS, history=History(restore_tests={(WEB, 1): tests})))

    assert (
        set(re.findall("none recorded|no space|does not boot", files["patient-data.md"])) == shown
    )
    assert ("No restore test has passed" in files["README.md"]) == is_open


def test_backups_on_a_dead_storage_are_unknown_not_absent() -> None:
    storages = {
        key: replace(one, active=False, content=frozenset({"backup"}))
        for key, one in FACTS.observed.storages.items()
        if one.storage == "nas"
    }
    archives = Archives(on_storage={}, encrypting=Known(frozenset[StorageId]()))
    observed = replace(FACTS.observed, storages=storages, archives=archives)

    page = book.files(replace(FACTS, observed=observed))["patient-data.md"]

    assert "*unknown*: nas could not be read" in page
    assert "| nas: *unknown* |" in page


def test_hostile_text_adds_no_script_and_no_request() -> None:
    text = "<script>x</script> ![a](https://example.org/a) [b](javascript:x)\n```"
    service = replace(FACTS.desired.services[WEB], annotations={"owner": text, "runbook": text})
    desired = replace(FACTS.desired, services={WEB: service})

    html = book.files(replace(FACTS, desired=desired))[book.HTML]

    assert not re.search('<script|<img|href="javascript', html)
    assert "<h2>The service does not work</h2>" in html


def test_dependencies_are_drawn_and_followed_through_other_services() -> None:
    needs = {"web": ["app"], "app": ["db"], "db": [], "report": ["db", "web"]}
    desired = builders.desired(*map(builders.desired_guest, needs))
    services = {
        name: replace(service, depends_on=frozenset(map(ServiceName, needs[name])))
        for name, service in desired.services.items()
    }

    files = book.files(replace(FACTS, desired=replace(desired, services=services)))

    html = files[book.HTML]
    assert re.findall(r">(\w+)</text>", html) == ["db", "app", "web", "report"]
    assert files["dependencies.svg"].count("marker-end") == 4
    assert re.search(r"affects: \[app].*\[report].*\[web]", files["runbook-db.md"])
    assert set(re.findall('href="#?(.*?)"', html)) == set(re.findall('section id="(.*?)"', html))


def test_strictest_objective_is_shown() -> None:
    nightly, hour = parse_schedule("02:30"), timedelta(hours=1)
    backup = BackupPolicy(schedule=nightly, storage=StorageId("nas"), data_loss_max=6 * hour)
    test = DesiredRestoreTest(
        name="t",
        services=(WEB,),
        schedule=nightly,
        time_max=hour,
        data_loss_max=9 * hour,
        origin=WANT.origin,
    )
    services = {WEB: replace(FACTS.desired.services[WEB], backup=backup)}
    desired = replace(FACTS.desired, services=services, restore_tests=(test,))

    page = book.files(replace(FACTS, desired=desired))["recovery.md"]

    assert "| 6h | 1h | 02:30 to nas; keeps all | 02:30 |" in page


def page_with(name, *guests):
    return book.files(replace(FACTS, observed=builders.observed(*guests)))[name]


def test_network_page_lists_the_cards_of_each_vlan():
    options = {"ipconfig0": {"ip": "10.0.7.5/24", "gw": "10.0.7.1"}}
    cards = [builders.nic(tag="7"), builders.nic("net1")]
    vm = builders.guest(config=builders.config(builders.mark(), options=options, nics=cards))
    config = builders.config(nics=[builders.container_nic(tag="7", ip="dhcp")])
    container = builders.guest(101, name="dns", kind=GuestKind.CONTAINER, config=config)
    unread = builders.guest(102, name="lab", config=Unknown("no answer"))

    _, untagged, tagged, unknown = page_with("network.md", vm, container, unread).split("\n## ")

    assert "| web (10000) | net1 | *not set in PVE* |" in untagged
    assert tagged.startswith("vmbr0, VLAN 7")
    assert "| web (10000) | net0 | 10.0.7.5/24 | 10.0.7.1 |" in tagged
    assert "| dns (101) | net0 | dhcp |" in tagged
    assert "could not be read: lab (102)." in unknown


def test_patient_data_outside_the_services_has_no_proof():
    unread = builders.guest(102, name="lab", config=Unknown("no answer"))

    page = page_with("patient-data.md", HAVE, replace(unread, tags="patient-data"))

    assert "| lab (102) | pve1 | *unknown* | *unknown* |" in page
    assert "no proof for guests outside its services: lab (102)." in page


def test_rights_on_patient_data_are_in_plain_words():
    rights = {
        Account(name="ani@pve"): {"VM.Console", "VM.Config.Disk", "VM.Future"},
        Account(name="budi@pve", is_enabled=False): {"VM.Audit"},
        Account(name="vendor@pve", expires_at=NOW): {"VM.Backup"},
        Account(name="guard@pve"): {"Sys.Audit"},
    }
    privileges = {account: {HAVE.vmid: frozenset(names)} for account, names in rights.items()}
    facts = replace(FACTS, privileges=Known(privileges), operators=Known({"ani": "operate"}))

    page = book.files(facts)["patient-data.md"]

    assert "| ani@pve | web (10000) | open the console, change, VM.Future |" in page
    assert "| budi@pve (disabled) | web (10000) | see settings |" in page
    assert "| vendor@pve (until 2026-11-24) | web (10000) | copy disks |" in page
    assert "guard@pve" not in page
    assert "| ani | operate |" in page


def test_inventory_shows_full_file_systems_and_the_snapshots_of_people():
    by_hand = ObservedSnapshot(name="before", taken_at=NOW, ours=False, with_memory=False)
    snapshots = {HAVE.vmid: (by_hand, replace(by_hand, name="hourly", ours=True))}
    status = replace(with_file_systems({"/": 50, "/srv": 95}), snapshots=snapshots)

    page = book.files(replace(FACTS, records=[*GuestRecords(status)]))["inventory.md"]

    assert "/: 100.00 GiB; /srv: 100.00 GiB (**over 90% used**)" in page
    assert "| before (2026-11-24) |" in page
    assert "hourly" not in page
