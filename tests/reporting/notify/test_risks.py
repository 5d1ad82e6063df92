"""Risks are sent once, those of the first start together, and accepted ones never."""

import json
from dataclasses import replace

import pytest

from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.features.risks import GuestAtRisk, Risk, RiskKind, RiskReport
from qlop.model.features.survive import SurviveState, SurviveStatus
from qlop.model.messages.remedy import commands_in
from qlop.model.observed.usage import Load, StorageUsage, Usage
from qlop.model.orders.orders import Accept
from qlop.model.status.status import NodeStatus, ObjectStatus
from qlop.model.verdict import Held, Hold
from qlop.reporting.problems import accepted
from tests.laws.recovery.clinic import Clinic, vm
from tests.reporting.notify.test_notifier import (
    BAD,
    GOOD,
    MAIL,
    RUNNING,
    STOPPED,
    People,
    finding,
    having,
)
from tests.reporting.render.worlds import DB, NOW
from tests.scenarios.channels import disagreements

GUEST = GuestAtRisk(name=DB, vmid=RUNNING.vmid, node="pve1", is_managed=True)
LOADS = {RUNNING.vmid: Load(cpu=0, memory_used_bytes=1, memory_bytes=2)}


def site(*kinds, percent=50, accepts=(), loads=LOADS):
    risks = (
        Risk(kind=one, message=one.value, remedy="Mend it.", guests=(GUEST,)) for one in kinds
    )
    pool = StorageUsage(storage="thin", node="pve1", used_bytes=percent, total_bytes=100)
    head = {"at": NOW, "by": "ani", "reason": "Veeam", "until": None}
    status = replace(
        GOOD,
        observed_at=NOW,
        risks=RiskReport(risks=tuple(risks)),
        usage=Usage(guests=loads, storages=(pool,) if percent else ()),
        orders=tuple(Accept(id=risk, subject=name, risk=risk, **head) for name, risk in accepts),
    )
    assert [*disagreements(status)] == []
    return status


CALM, LATE = site(), site(RiskKind.NO_RECENT_BACKUP)


@pytest.fixture
def people(tmp_path):
    return People(tmp_path)


def kinds(people):
    return [one.kind for one in people.messages[MAIL]]


async def test_risks_of_the_first_start_are_one_message_also_if_the_backups_are_read_late(people):
    both = site(RiskKind.NO_RECENT_BACKUP, percent=98)

    await people.run((site(RiskKind.BACKUP_UNKNOWN, percent=98), 4), (both, 90))
    await people.run((both, 90))

    (sent,) = people.messages[MAIL]
    assert sent.title == "[rs] NEEDS YOU: qlop has found 2 risks."
    assert ("98% full" in sent.body, f"{DB}: no-recent-backup" in sent.body) == (True, True)


@pytest.mark.parametrize("bad", [LATE, site(percent=98), site(RiskKind.NO_JOB)])
async def test_later_risk_and_its_end_are_sent(people, bad):
    await people.run((CALM, 5), (bad, 15), (CALM, 5))

    assert kinds(people) == ["warning", "success"]


@pytest.mark.parametrize(
    ("bad", "later"),
    [
        pytest.param(LATE, site(RiskKind.BACKUP_UNKNOWN), id="storage-unread"),
        pytest.param(LATE, site(loads={}), id="guest-stopped"),
        pytest.param(LATE, replace(CALM, subjects=()), id="guest-deleted"),
        pytest.param(LATE, replace(CALM, risks=RiskReport(unread="why")), id="cluster-unread"),
        pytest.param(site(RiskKind.NO_JOB), LATE, id="worse"),
        pytest.param(site(percent=98), site(percent=0), id="storage-gone"),
        pytest.param(site(percent=91), site(percent=89), id="near-the-limit"),
        pytest.param(
            having(replace(RUNNING, warnings=("The server refuses to delete backups.",))),
            replace(
                CALM,
                backups=(BackupStatus(guest=DB, state=BackupState.UNKNOWN, is_expected=True),),
            ),
            id="server-disabled",
        ),
        pytest.param(BAD, having(replace(RUNNING, has_checks=True)), id="health-unread"),
    ],
)
async def test_problem_that_is_only_out_of_sight_is_not_resolved(people, bad, later):
    await people.run((CALM, 5), (bad, 15), (later, 15))

    assert (len(kinds(people)), "success" in kinds(people)) == (1, False)


async def test_backups_that_stay_unread_for_a_day_are_sent(people):
    unread = site(RiskKind.BACKUP_UNKNOWN)

    await people.run((CALM, 5), (unread, 16 * 60))
    assert kinds(people) == []
    await people.run((unread, 25 * 60))
    assert kinds(people) == ["warning"]


async def test_storage_that_fills_up_is_sent_at_each_level(people):
    await people.run(
        (CALM, 5), *((site(percent=one), 15) for one in (91, 89, 99, 96, 100, 89, 100, 50))
    )

    # They tell of 91 %, of 99 %, and twice that it is full.
    assert kinds(people) == ["warning", "warning", "warning", "warning", "success"]


async def test_accepted_risk_is_silent_until_it_grows(people):
    little = [("pve1/thin", "little-space")]

    await people.run((CALM, 5), (site(percent=92), 15), (site(percent=95, accepts=little), 60))
    assert kinds(people) == ["warning"]
    await people.run((site(percent=99, accepts=little), 15))
    assert kinds(people) == ["warning", "warning"]


async def test_risk_stays_accepted_after_the_adoption_of_its_guest(people):
    accepts = [(GUEST.name_and_vmid, "no-recent-backup")]

    await people.run((site(RiskKind.NO_RECENT_BACKUP, RiskKind.NO_JOB, accepts=accepts), 90))

    assert kinds(people) == []


DENIED = Held(reason=Hold.DENIED, message="why")


@pytest.mark.parametrize(
    ("status", "stored"),
    [
        (
            having(replace(STOPPED, verdict=DENIED)),
            {f"down/{DB}": "working", f"held/{DB}": "verdict"},
        ),
        (finding("git-failed"), {"git-failed": "cluster"}),
        (finding("restore-test-failed"), {"Bad": "cluster"}),
        (replace(GOOD, stalled="why"), {"stalled": "cluster"}),
    ],
)
async def test_upgrade_neither_repeats_nor_resolves_what_was_sent(people, status, stored):
    told = {"topic": "holds", "title": "Old words.", "subject": DB}
    reported = {
        key: {"problem": {"key": key, "proof": proof, **told}, "since": NOW.isoformat()}
        for key, proof in stored.items()
    }
    people.file.write_text(json.dumps({"reported": reported}))

    await people.run((status, 30))
    assert kinds(people) == []
    await people.run((GOOD, 5))
    assert kinds(people) == ["success"]


@pytest.mark.slow(reason="runs commands against the simulated cluster")
def test_advised_command_accepts_a_risk_until_it_is_revoked(tmp_path):
    clinic = Clinic(tmp_path, vm())
    clinic.days("Monday")
    advice = accepted.advice("no-recent-backup", ["test-runner (800)"])
    assert advice in clinic.qlop("status")
    assert "needs a reason" in clinic.qlop("accept 800", (1, 2, 64))
    assert "no such risk" in clinic.qlop("accept db -r why", 1)

    clinic.machine.run(commands_in(advice)[0].words[1:])

    calm = clinic.qlop("status")
    assert ("NEEDS YOU (0)" in calm, 'test-runner (800) "WHY"' in calm) == (True, True)
    clinic.qlop("revoke test-runner")
    assert "NEEDS YOU (1)" in clinic.qlop("status")


async def test_restore_test_that_is_given_up_is_not_resolved(people):
    copy = replace(RUNNING, name=f"{DB}@restore-test", service="", power=None, verdict=DENIED)

    await people.run((having(copy), 15), (GOOD, 15))

    assert kinds(people) == ["warning"]


async def test_dead_node_is_one_message_although_copies_are_late_after_its_return(people):
    def node(state, *, online):
        size = {"guests": 0, "memory_bytes": 1, "memory_promised_bytes": 0}
        held = ObjectStatus(
            name=f"survive/{DB}", verdict=Held(reason=Hold.NO_CAPACITY, message="why")
        )
        return replace(
            having(),
            nodes=(NodeStatus(name="pve3", online=online, **size),),
            objects=() if online else (held,),
            survive=(SurviveStatus(guest=DB, service=DB, node="pve1", state=SurviveState(state)),),
        )

    await people.run(
        (node("broken", online=False), 30),
        (node("late", online=True), 4),
        (node("ready", online=True), 5),
    )

    assert people.titles() == [
        "[rs] Node pve3 is offline.",
        "[rs] Resolved: Node pve3 is offline.",
    ]


async def test_accepted_storage_near_the_next_limit_is_sent_once(people):
    little = [("pve1/thin", "little-space")]

    await people.run((CALM, 5), *((site(percent=one, accepts=little), 15) for one in (98, 97) * 3))

    assert kinds(people) == ["warning"]
