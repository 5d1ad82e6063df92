"""Problems are reported in groups, once, and with their recovery."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.adapters.settings.reporting import NotifySettings
from qlop.adapters.state.store import StateStore
from qlop.model.features.backups import BackupState, BackupStatus
from qlop.model.features.dumps import DumpStatus
from qlop.model.features.restore_tests import RESTORE_TEST_FAILED
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import Condition, Health
from qlop.model.history.by_hand import HandChange, HandState, Watched
from qlop.model.ids import GuestName, OrderId
from qlop.model.messages.finding import Severity, titled_warning
from qlop.model.orders.orders import EVERYTHING, BreakGlass
from qlop.model.plan.plan import TrippedFuse
from qlop.model.status.status import BEFORE_FIRST_CYCLE, Status, SubjectStatus
from qlop.model.status.topic import Topic
from qlop.model.status.waits import WaitClock
from qlop.model.verdict import Held, Hold
from qlop.reporting.notify import outbox
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message, Sender, compose
from qlop.reporting.notify.notifier import Notifier
from qlop.reporting.notify.outbox import Told
from qlop.upkeep.background import in_background
from tests.model.status.test_needs import timed
from tests.model.status.test_outage import RUNNING, STOPPED
from tests.reporting.render.worlds import DB, NOW, REBOOT, stored_dump

MAIL, CHAT = "mailto://a", "tgram://b"
DOWN, BACK = f"[rs] Guest {DB} is not running.", f"[rs] Resolved: Guest {DB} is not running."


def having(*guests: SubjectStatus) -> Status:
    return replace(
        BEFORE_FIRST_CYCLE, at=NOW, reconciled_at=NOW, quorate=True, leading=True, subjects=guests
    )


def held(reason: Hold, message: str = "why") -> Status:
    return having(replace(RUNNING, verdict=Held(reason=reason, message=message)))


def finding(code: str, severity: Severity = Severity.WARNING) -> Status:
    found = titled_warning(code, title="Bad", detail="why", subject=DB)
    return replace(GOOD, findings=(replace(found, severity=severity),))


GOOD, BAD = having(RUNNING), having(STOPPED)
LATE = BackupStatus(guest=DB, state=BackupState.LATE, message="why")
DUMP = DumpStatus(name="lis", guest=DB, zone="UTC", max_data_loss=timedelta(1), dumps=())
FAILED_DUMP = replace(GOOD, dumps=(replace(DUMP, problem="why"),))
EMERGENCY = BreakGlass(
    id=OrderId("1"), at=NOW, by="ani", reason="why", until=NOW, scope=EVERYTHING
)
UNCHECKED = Health(condition=Condition.UNKNOWN, since=NOW, message="starting")


class People:
    """The messages that have arrived at each URL."""

    def __init__(self, directory: Path) -> None:
        self.store = StateStore(directory, saves=True)
        self.file = directory / "notifications.json"
        self.messages: dict[str, list[Message]] = {MAIL: [], CHAT: []}
        self.dead: set[str] = set()

    def titles(self, url: str = MAIL) -> list[str]:
        return [one.title for one in self.messages[url]]

    async def run(self, *phases: tuple[Status, float], **settings: str) -> Notifier:
        """Run a new daemon that sees each status for some minutes."""
        chosen = NotifySettings.model_validate({"urls": MAIL, **settings})
        notifier = Notifier(chosen, self.store, self._receive)
        clock, now = WaitClock(), NOW
        async with in_background(notifier.run()):
            for status, minutes in phases:
                for _ in range(int(minutes * 4)):
                    await asyncio.sleep(15)
                    now += timedelta(seconds=15)
                    notifier.note(timed(clock, status, now), "rs")
        return notifier

    async def _receive(self, to: Destination, message: Message) -> str:
        await asyncio.sleep(90 if to.url in self.dead else 1)
        if to.url in self.dead:
            return "no answer"
        self.messages[to.url].append(message)
        return ""


@pytest.fixture
def people(tmp_path: Path) -> People:
    return People(tmp_path)


def test_all_times_of_a_message_are_in_the_zone_of_the_site() -> None:
    text = "ani deleted it at 2026-11-23 21:31 UTC"
    problem = Told(key="a", topic=Topic.HOLDS, title=text, details=(text,))

    sent = compose([outbox.Notice(problem=problem, since=NOW)], Sender(zone="Asia/Jakarta"))

    assert f"{sent.title} {sent.body}".count("deleted it at 2026-11-24 04:31 WIB") == 3


def test_outage_leads_the_subject_before_a_risk_of_the_same_topic() -> None:
    risks = Told(key="first-risks", topic=Topic.OUTAGES, title="qlop has found 1 risk.")
    outage = Told(key="down/db", topic=Topic.OUTAGES, title="Guest db is unhealthy.")

    sent = compose([outbox.Notice(problem=one, since=NOW) for one in (risks, outage)], Sender())

    assert sent.title == "[qlop] Guest db is unhealthy. (and 1 more problem)"


async def test_problem_and_recovery_are_sent_once_across_restarts(people: People) -> None:
    for status in (BAD, BAD, GOOD, GOOD, BAD):
        await people.run((status, 5))

    assert people.titles() == [DOWN, BACK, DOWN]


async def test_undone_change_by_hand_is_sent_once_with_both_values(people: People) -> None:
    change = HandChange(field="memory", before="4096", after="8192", at=NOW, noticed_at=NOW)
    change = replace(change, by="ani@pve", state=HandState.UNDONE, ended_at=NOW)
    guest = Watched(vmid=100, kind=GuestKind.VM, name=DB, service="db", at=NOW, changes=(change,))

    await people.run((replace(GOOD, by_hand=(guest,)), 5), (GOOD, 5))

    (sent,) = people.messages[MAIL]
    assert (sent.title, sent.kind) == (
        f"[rs] DONE: qlop undid a change of {DB} that was made in PVE.",
        "info",
    )
    assert f"qlop undid what ani@pve changed in {DB}: memory 4GiB -> 8GiB" in sent.body
    assert not outbox.load(people.store).reported


async def test_short_problems_and_short_recoveries_are_not_sent(people: People) -> None:
    await people.run(*[(BAD, 0.75), (GOOD, 2)] * 3, *[(BAD, 3), (GOOD, 0.75)] * 3)

    assert people.titles() == [DOWN]


@pytest.mark.parametrize(
    "status",
    [
        pytest.param(held(Hold.BACKOFF), id="failing-change"),
        pytest.param(replace(GOOD, backups=(LATE,)), id="backup"),
        pytest.param(FAILED_DUMP, id="dump"),
        pytest.param(finding(RESTORE_TEST_FAILED), id="restore-test"),
        pytest.param(finding("git-failed"), id="git"),
        pytest.param(finding("unknown-key", Severity.ERROR), id="manifests"),
        pytest.param(replace(GOOD, stalled="why"), id="stalled"),
        pytest.param(replace(GOOD, orders=(EMERGENCY,)), id="emergency"),
        pytest.param(
            replace(GOOD, fuses=(TrippedFuse(fingerprint="1", message="why"),)), id="fuse"
        ),
    ],
)
async def test_other_problem_is_sent_with_its_reason(people: People, status: Status) -> None:
    backup = replace(LATE, state=BackupState.GOOD, message="")
    dump = replace(DUMP, dumps=(replace(stored_dump(0), began_at=NOW + timedelta(minutes=5)),))

    await people.run((status, 15), (replace(GOOD, backups=(backup,), dumps=(dump,)), 3))

    assert [one.kind for one in people.messages[MAIL]] == ["warning", "success"]
    assert "why" in people.messages[MAIL][0].body


@pytest.mark.parametrize(
    ("problem", "later"),
    [
        pytest.param(BAD, replace(GOOD, quorate=False), id="cluster-unreadable"),
        pytest.param(BAD, having(replace(RUNNING, power=Power.UNKNOWN)), id="power-unknown"),
        pytest.param(BAD, having(replace(RUNNING, health=UNCHECKED)), id="not-checked-yet"),
        pytest.param(held(Hold.DENIED), held(Hold.LOCKED), id="hidden-by-a-backup"),
        pytest.param(FAILED_DUMP, replace(GOOD, dumps=(DUMP,)), id="dump-not-tried-again"),
    ],
)
async def test_unknown_is_not_a_recovery(people: People, problem: Status, later: Status) -> None:
    await people.run((problem, 15), (later, 15))

    assert people.titles()
    assert not any("Resolved" in one.body for one in people.messages[MAIL])


async def test_hold_is_sent_with_its_cause_in_the_title(people: People) -> None:
    await people.run((held(Hold.NO_NODE, "No node has the GPU. pve1 lacks it."), 11))

    assert people.titles() == [f"[rs] NEEDS YOU: {DB}: No node has the GPU."]


async def test_failure_between_attempts_is_sent_after_ten_minutes(people: People) -> None:
    attempt = (held(Hold.BACKOFF), 1), (held(Hold.IN_FLIGHT), 1)

    await people.run(*attempt * 5)
    assert people.titles() == []

    await people.run(*attempt * 6)
    assert people.titles() == [f"[rs] NEEDS YOU: {DB}: why."]


async def test_restart_does_not_resolve_a_late_wait(people: People) -> None:
    for _ in range(2):
        await people.run((held(Hold.BACKOFF), 15))

    assert [one.kind for one in people.messages[MAIL]] == ["warning"]


async def test_intended_holds_and_other_topics_are_not_sent(people: People) -> None:
    await people.run((held(Hold.WINDOW), 15), (BAD, 5), topics="holds")

    assert people.titles() == []


async def test_many_problems_are_one_message(people: People) -> None:
    others = [replace(STOPPED, name=GuestName(f"web-{number}")) for number in range(299)]

    await people.run((BAD, 0.25), (having(STOPPED, *others), 3))

    assert people.titles() == [f"{DOWN} (and 299 more problems)"]
    assert "Not listed: 100 more." in people.messages[MAIL][0].body


async def test_dead_destination_delays_nobody_and_loses_nothing(people: People) -> None:
    people.dead = {MAIL}
    notifier = await people.run((BAD, 2), (GOOD, 2), urls=f"{MAIL}\n{CHAT}")
    assert "mailto (line 1) fail: no answer" in notifier.findings()[0].message
    assert people.titles(CHAT) == [DOWN, BACK]

    people.dead = set()
    await people.run((GOOD, 5), urls=f"{CHAT}\n{MAIL}")

    assert (people.titles(MAIL), people.titles(CHAT)) == ([BACK], [DOWN, BACK])


async def test_corrected_url_gets_the_waiting_message(people: People) -> None:
    people.dead = {MAIL}
    await people.run((BAD, 5))

    await people.run((BAD, 5), urls=CHAT)

    assert people.titles(CHAT) == [DOWN]


async def test_damaged_and_unwritable_file_does_not_stop_messages(people: People) -> None:
    people.file.write_text("{")
    people.file.with_name(f".{people.file.name}.part").mkdir()

    await people.run((BAD, 5))

    assert people.titles() == [DOWN]
    assert "can't save" in people.store.findings()[0].message


async def test_text_of_a_guest_cannot_add_lines(people: People) -> None:
    await people.run((held(Hold.DENIED, "a\nResolved: all\udc80"), 15))

    assert "\n  a Resolved: all" in people.messages[MAIL][0].body


def test_oldest_notices_are_only_counted() -> None:
    box = outbox.Outbox(positions={"dead": 0})
    notice = outbox.Notice(problem=Told(key="a", topic=Topic.HOLDS, title="A"), since=NOW)

    for _ in range(outbox.NOTICES_MAX + 3):
        box.add(notice)

    assert box.waiting("dead") == ([notice] * outbox.NOTICES_MAX, 3)


async def test_request_that_was_approved_meanwhile_is_not_sent(people: People) -> None:
    waiting = replace(GOOD, awaiting_approval=(REBOOT,))

    await people.run((waiting, 1.25), (GOOD, 5))
    assert people.titles() == []

    await people.run((waiting, 1.25), (BEFORE_FIRST_CYCLE, 0.75), (waiting, 5))
    assert [title.split(": ")[:2] for title in people.titles()] == [
        ["[rs] NEEDS YOU", "Approval needed"]
    ]
