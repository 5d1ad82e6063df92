"""A copy in the network of its original asks before its first start."""

from dataclasses import replace

import pytest

from qlop.cli.order_options import parse_state
from qlop.cycle.command_rules import approving
from qlop.cycle.planner.planner import plan
from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.desired.state import BackupSource, DesiredNic
from qlop.model.guest.guest import Disk, GuestKind, Power
from qlop.model.history.folds.fold import fold
from qlop.model.observed.address_report import AddressReport, CardAddress
from qlop.model.observed.state import BackupContent
from qlop.model.observed.usage import Usage
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.reporting.render.plan import approval_document
from tests import builders as b
from tests.cycle.planner import planning

BACKUP = "nas:backup/vzdump-qemu-104-2026_11_30-00_30_00.vma.zst"
ERP_MAC, MAC = "BC:24:11:00:00:04", "BC:24:11:00:00:09"
DRIVE = Disk(
    slot="ide2",
    volume="local-lvm:vm-104-cloudinit",
    storage="local-lvm",
    size_bytes=None,
    properties={"media": "cdrom"},
)
SAVED = b.config(None, nics=[b.nic(mac=ERP_MAC, tag="20")])
WITH_DRIVE = replace(SAVED, disks={"ide2": DRIVE})
ERP = b.guest(104, name="erp", power=Power.RUNNING, config=SAVED)
STOPPED = replace(ERP, power=Power.STOPPED)
OWN_ADDRESS = {"ipconfig0": {"ip": "10.0.20.204/24"}}


def plan_of(*other, **given):
    return plan(source_of(*other, **given))


def source_of(
    other=ERP, *, saved=SAVED, options=None, unstarted=BACKUP, mac=MAC, wishes=None, **card
):
    """Return a copy that is restored and configured."""
    nic = b.nic(mac=mac, **{"tag": "20", **card})
    want = b.desired_guest("staging", source=BackupSource(volume=BACKUP), options=options or {})
    want = replace(want, **wishes or {})
    config = b.config(b.mark("staging", vmid=10001), options=options or {}, nics=[nic])
    copy = b.guest(10001, name="staging", power=Power.STOPPED, config=config)
    contents = {BACKUP: Known(BackupContent(kind=GuestKind.VM, config=saved))}
    observed = replace(b.observed(copy, other), backup_contents=contents)
    source = b.plan_input(b.desired(want), observed)
    known = {
        one.vmid: replace(one, unstarted_backup=unstarted) for one in plan(source).seen.guests
    }
    return replace(source, history=replace(source.history, last_known=known))


@pytest.mark.parametrize(
    "given",
    [
        pytest.param({}, id="running-original"),
        pytest.param({"other": STOPPED}, id="stopped-original"),
        pytest.param({"other": replace(ERP, vmid=300)}, id="original-with-another-vmid"),
        pytest.param({"options": OWN_ADDRESS}, id="backup-without-cloud-init"),
        pytest.param({"saved": WITH_DRIVE}, id="cloud-init-without-address"),
        pytest.param({"saved": WITH_DRIVE, "options": OWN_ADDRESS}, id="own-address"),
        pytest.param(
            {"other": STOPPED, "saved": WITH_DRIVE, "options": OWN_ADDRESS, "mac": ERP_MAC},
            id="mac-of-stopped-original",
        ),
    ],
)
def test_copy_asks(given):
    found = plan_of(**given)

    assert "start" not in planning.verbs(found, "staging")
    assert planning.held(found, "staging").reason is Hold.APPROVAL


@pytest.mark.parametrize(
    "given",
    [
        pytest.param({"tag": "99"}, id="other-vlan"),
        pytest.param({"link_down": "1"}, id="link-down"),
        pytest.param({"unstarted": ""}, id="has-run"),
        pytest.param(
            {
                "other": b.guest(
                    104,
                    name="new",
                    config=b.config(None, nics=[b.nic(tag="20")], hardware_id="uuid:new"),
                )
            },
            id="reused-vmid",
        ),
    ],
)
def test_copy_starts(given):
    assert "start" in planning.verbs(plan_of(**given), "staging")


@pytest.mark.parametrize(("vmid", "asks"), [(10002, False), (104, True)])
def test_copy_with_its_own_address_asks_beside_no_other_copy(vmid, asks):
    """An original may itself come from a backup with its VMID."""
    config = b.config(b.mark("other", vmid=vmid), nics=[b.nic(mac=ERP_MAC, tag="20")])
    other = b.guest(vmid, name="other", power=Power.RUNNING, config=config)
    source = source_of(other, saved=WITH_DRIVE, options=OWN_ADDRESS)
    second = b.desired_guest("other", source=BackupSource(volume=BACKUP))
    desired = b.desired(source.desired.guests["staging"], second)

    found = plan(replace(source, desired=desired))

    assert ("start" not in planning.verbs(found, "staging")) is asks


def test_question_names_the_danger_and_needs_its_own_answer():
    (request,) = map(approval_document, plan_of().awaiting_approval)
    state = parse_state({"asks": [request]})

    assert "address that is set inside erp (104" in request["reason"]
    assert request["impact"] == "disconnect"
    assert approving.routine_actions(state)[0] == []
    assert "start" in planning.verbs(planning.audited(planning.approved(source_of())), "staging")


@pytest.mark.parametrize(("tag", "verbs"), [("20", ()), ("99", ("configure",))])
def test_node_may_start_a_stopped_copy_only_in_another_network(tag, verbs):
    found = plan_of(tag=tag, wishes={"power": Power.STOPPED, "options": {"onboot": "1"}})

    assert planning.verbs(found, "staging") == verbs
    assert verbs or "onBoot: false" in planning.held(found, "staging").remedy


def with_new_card(now, then, **given):
    """Return a running copy without an agent, whose manifest changes its card."""
    card = DesiredNic(slot="net0", mac=None, properties={**b.nic().properties, **then})
    want = b.desired_guest("staging", source=BackupSource(volume=BACKUP), nics=(card,))
    config = b.config(b.mark("staging", vmid=10001), nics=[b.nic(mac=MAC, **now)], **given)
    copy = b.guest(10001, name="staging", power=Power.RUNNING, config=config)
    return b.plan_input(b.desired(want), b.observed(copy, ERP))


@pytest.mark.parametrize("now", [{"tag": "99"}, {"tag": "20", "link_down": "1"}])
def test_running_copy_asks_before_it_joins_its_original(now):
    source = with_new_card(now, {"tag": "20", "link_down": "0"})

    (request,) = plan(source).awaiting_approval

    assert "address that is set inside erp (104" in request.reason
    assert request.endangers_others
    assert planning.verbs(plan(source), "staging") == ()
    assert planning.verbs(planning.audited(planning.approved(source)), "staging") == ("configure",)


@pytest.mark.parametrize("now", [{"tag": "99"}, {"tag": "20", "link_down": "1"}])
def test_copy_with_its_own_address_asks_before_it_joins_its_original(now):
    options, then = OWN_ADDRESS, {"tag": "20", "link_down": "0"}
    source = with_new_card(now, then, options=options, disks=[DRIVE])

    (request,) = plan(source).awaiting_approval

    assert "the passwords and the scheduled jobs of erp" in request.reason
    assert request.endangers_others
    assert planning.verbs(plan(source), "staging") == ()
    assert "configure" in planning.verbs(planning.audited(planning.approved(source)), "staging")


def test_copy_that_reports_its_address_asks_only_about_its_jobs():
    source = with_new_card({"tag": "99"}, {"tag": "20"})
    report = AddressReport(addresses=(CardAddress(address="10.0.20.204", mac=MAC),), at=b.NOW)
    observed = replace(source.observed, usage=Usage(addresses={10001: report}))

    (request,) = plan(replace(source, observed=observed)).awaiting_approval

    assert "the passwords and the scheduled jobs of erp" in request.reason


@pytest.mark.parametrize(("verb", "unstarted"), [(Verb.HAND_OVER, BACKUP), (Verb.START, "")])
def test_moved_disk_is_not_a_first_start(verb, unstarted):
    restore = b.intended(Verb.RESTORE, expects=expect.BACKUP.of(BACKUP))

    history = fold([restore, b.finished(Verb.RESTORE), b.intended(verb), b.finished(verb)])

    assert history.last_known[restore.vmid].unstarted_backup == unstarted


@pytest.mark.parametrize(("lock", "unstarted"), [("backup", BACKUP), ("", "")])
def test_backup_of_a_stopped_copy_is_not_its_first_start(lock, unstarted):
    source = source_of()
    listed = replace(source.observed.guests[10001], power=Power.RUNNING, lock=lock)
    observed = replace(source.observed, guests={104: ERP, 10001: listed})

    seen = plan(replace(source, observed=observed)).seen.guests

    known = source.history.last_known | {one.vmid: one for one in seen}
    assert known[10001].unstarted_backup == unstarted


@pytest.mark.parametrize(
    ("now", "then"),
    [({"tag": "99"}, {"tag": "98"}), ({"tag": "20"}, {"tag": "20", "rate": "10"})],
    ids=["other-network", "beside-it-already"],
)
def test_other_changes_of_a_card_endanger_nobody(now, then):
    found = plan(with_new_card(now, then))

    assert found.awaiting_approval or planning.verbs(found, "staging")
    assert not any(request.endangers_others for request in found.awaiting_approval)
