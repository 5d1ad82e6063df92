"""Complete outputs. ``expected/`` has them as users see them."""

import json
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from qlop.cycle.controller.status.status import subjects
from qlop.model.action import expect
from qlop.model.action.action import AddObject, DestroyGuest
from qlop.model.action.action_id import action_id
from qlop.model.cluster.cluster_object import DesiredObject
from qlop.model.desired.change_policy import ChangePolicy
from qlop.model.desired.state import Placement
from qlop.model.features.healing import HealingMode
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import Condition, Health
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import OURS, UNMANAGED, Outcome
from qlop.model.ids import GuestName, PoolId, VmId
from qlop.model.messages.finding import Finding, Origin, Severity
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Revoke
from qlop.model.plan import change_text
from qlop.model.plan.plan import PlannedObject
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.status.event import EventKind
from qlop.model.subject import Subject, SubjectKind
from qlop.model.text import line, subject_names
from qlop.model.text.json_value import json_value
from qlop.model.verdict import Act, Converged, Held, Hold, SubjectVerdict
from qlop.reporting.descriptions.request import change_lines
from qlop.reporting.render import event, explain, explanation, finding, history, plan
from qlop.reporting.render.explain_manifest import manifest_fields
from qlop.reporting.render.status import status
from tests import builders as b
from tests.features.healing.plan.site import UNIT, Site, rule
from tests.features.healing.plan.test_heal_guests import due
from tests.reporting.render import golden, worlds

STALE = timedelta(seconds=90)


def test_plan_as_text() -> None:
    golden.check("plan.txt", line.plain(plan.plan_lines(worlds.PLAN)))


def test_empty_plan_is_one_line() -> None:
    assert (
        line.plain(plan.plan_lines(worlds.QUIET))
        == "Plan: nothing to do. 1/1 guests match their manifests.\n"
    )


def test_guests_with_the_same_hold_share_a_line() -> None:
    names = [GuestName(f"web-{number}") for number in range(1, 7)]
    plan_ = replace(
        worlds.QUIET,
        verdicts={name: worlds.verdict(name, None, worlds.HELD) for name in names},
    )

    assert line.plain(plan.plan_lines(plan_)).startswith(
        "Needs you:\n  ! web-1, web-2, web-3, web-4, web-5, web-6: no node has 24GiB"
    )


def test_plan_as_json() -> None:
    document = plan.plan_document(worlds.PLAN)

    golden.check("plan.json", json.dumps(document, indent=2, sort_keys=True) + "\n")


def test_status_as_text() -> None:
    golden.check(
        "status.txt",
        line.plain(
            status.status_lines(worlds.STATUS, now=worlds.NOW, stale_after=STALE, is_whole=True)
        ),
    )


def test_status_without_quorum_and_with_old_data() -> None:
    failing = replace(
        worlds.STATUS,
        gaps=(),
        quorate=False,
        stalled="no quorum",
        leading=False,
        reconciled_at=None,
        subjects=(),
        nodes=(),
        findings=(),
        unmanaged=(),
    )
    later = worlds.NOW + timedelta(minutes=10)

    golden.check(
        "trouble.txt", line.plain(status.status_lines(failing, now=later, stale_after=STALE))
    )


def test_status_before_the_first_observation() -> None:
    blind = replace(worlds.STATUS, observed_at=None, revision=None)

    text = line.plain(status.status_lines(blind, now=worlds.NOW, stale_after=STALE))

    assert "revision none" in text
    assert "The cluster has not been read yet." in text


def test_guest_and_node_that_were_not_seen_are_not_shown_as_absent() -> None:
    held = Held(reason=Hold.OBSERVATION_INCOMPLETE, message="HTTP 595")
    unseen = replace(
        worlds.STATUS, at=worlds.NOW, subjects=(worlds.subject(worlds.APM, None, held),)
    )

    text = line.plain(
        status.status_lines(unseen, now=worlds.NOW, stale_after=STALE, is_whole=True)
    )

    assert "pve2  not seen" in text
    assert "apm ? ? unknown ?" in " ".join(text.split())
    assert "apm: waits: HTTP 595" in text
    assert "OFFLINE" not in text
    assert "missing," not in text


def test_node_that_was_not_seen_is_not_shown_as_online() -> None:
    nodes = tuple(replace(node, online=True, seen=False) for node in worlds.STATUS.nodes)
    unseen = replace(worlds.STATUS, at=worlds.NOW, nodes=nodes)

    text = line.plain(
        status.status_lines(unseen, now=worlds.NOW, stale_after=STALE, is_whole=True)
    )

    assert "pve1  not seen" in text
    assert "online" not in text


def test_missing_quorum_is_shown_once() -> None:
    lost = replace(worlds.STATUS, quorate=False, has_lost_quorum=True)
    stalled = replace(lost, stalled="the cluster has no quorum")

    for shown in (lost, stalled):
        text = line.plain(status.status_lines(shown, now=worlds.NOW, stale_after=STALE))
        assert text.count("no quorum") == 1


def test_status_as_json() -> None:
    document = status.status_document(worlds.STATUS)

    golden.check("status.json", json.dumps(document, indent=2, sort_keys=True) + "\n")


def test_history_as_text() -> None:
    entries = history.entries(worlds.RECORDS)

    golden.check("history.txt", line.plain(history.history_lines(entries, now=worlds.NOW)))


def test_action_after_a_success_is_no_second_attempt() -> None:
    first, _, failed, second, _ = worlds.RECORDS
    records = [
        *(first, replace(failed, outcome=Outcome.SUCCEEDED)),
        *(second, replace(failed, attempt=2)),
        replace(second, attempt=3),
    ]

    text = line.plain(history.history_lines(history.entries(records), now=worlds.NOW))

    assert [row.partition("on pve2")[2][:11] for row in text.splitlines() if "on pve2" in row] == [
        ": succeeded",
        ": failed af",
        ", attempt 2",
    ]


def test_history_of_a_guest_or_service() -> None:
    assert len(history.entries(worlds.RECORDS, "web")) == 2
    assert len(history.entries(worlds.RECORDS, "web-1")) == 2
    assert history.entries(worlds.RECORDS, "db") == ()
    assert line.plain(history.history_lines((), now=worlds.NOW)) == "No changes yet.\n"


def test_history_as_json() -> None:
    first, second = history.history_document(history.entries(worlds.RECORDS))

    assert (first["ending"], first["error"], second["ending"]) == ("failed", "conflict", None)
    assert second["upid"] == "UPID:pve1:2"


def test_explanation_as_text() -> None:
    (found,) = explanation.explanations_of(
        "web", inputs=worlds.INPUT, plan=worlds.PLAN, records=worlds.RECORDS
    )

    text = line.plain(explain.explanation_lines(found, now=worlds.NOW))

    golden.check("explain.txt", text)
    assert "hush" not in text + json.dumps(explain.explanation_document(found))


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("10001", "web-1 (10001 on pve2, running)"),
        ("101", "Unmanaged: qlop never changes this guest."),
        ("mail", "Unmanaged: qlop never changes this guest."),
        ("apm", "Remedy: lower spec.memory, or add a node"),
        ("db", "scsi1 would have to shrink"),
        ("spk", "The guest matches its manifest (scsi3 is not in its manifest)."),
    ],
)
def test_guest_is_explained_by_vmid_or_name(name: str, expected: str) -> None:
    (found,) = explanation.explanations_of(name, inputs=worlds.INPUT, plan=worlds.PLAN, records=())

    assert expected in line.plain(explain.explanation_lines(found, now=worlds.NOW))


def test_unknown_name_has_no_explanation() -> None:
    assert (
        explanation.explanations_of("nix", inputs=worlds.INPUT, plan=worlds.PLAN, records=()) == ()
    )
    assert (
        explanation.explanations_of("99", inputs=worlds.INPUT, plan=worlds.PLAN, records=()) == ()
    )
    assert subject_names.known_names(worlds.INPUT, worlds.PLAN) == (
        "apm",
        "db",
        "old",
        "spk",
        "web",
        "web-1",
    )


def test_findings_are_listed_and_counted() -> None:
    error = Finding(severity=Severity.ERROR, code="no-cluster", message="there is no Cluster")
    other = replace(error, message="there is no Service")

    assert line.plain(finding.findings_lines([worlds.FINDING, error, other, error])) == (
        "web.yaml:12:5: warning: storage nas is not known to the cluster [unknown-storage]\n"
        "    did you mean nas1?\n"
        "error: there is no Cluster [no-cluster]\n"
        "error: there is no Service [no-cluster]\n"
        "2 errors, 1 warning\n"
    )
    assert finding.findings_lines([]) == []
    assert finding.count_text([]) == "no findings"
    assert finding.finding_document(error)["file"] is None


def test_event_as_text_and_json() -> None:
    assert line.plain([event.event_line(worlds.EVENTS[0])]) == (
        "07:58:45 UTC  node offline       pve2  node pve2 is offline\n"
    )
    assert event.event_document(worlds.EVENTS[0])["kind"] == "node-lost"


def test_long_message_is_whole_and_a_huge_one_loses_its_end() -> None:
    long = replace(worlds.EVENTS[0], kind=EventKind.ACTION_FINISHED, message="x" * 500 + " end")
    huge = replace(long, message="x" * 10_000 + " end")

    assert line.plain([event.event_line(long)]).endswith(f"{long.message}\n")
    assert line.plain([event.event_line(huge)]).endswith(f" {'x' * plan.MESSAGE_LENGTH_MAX}…\n")


def test_long_values_show_where_they_differ() -> None:
    same = "local:snippets/a-script-with-a-name-that-is-much-too-long-for-the-row-of-a-plan"
    change = replace(
        worlds.REBOOT.changes[0], field="hookscript", old=f"{same},tag=20", new=f"{same},tag=30"
    )

    rows = change_text.of_step(replace(worlds.REBOOT, changes=(change,)))
    text = line.plain(change_lines(rows, indent=""))

    assert ",tag=20 -> …" in text
    assert ",tag=30 " in text


@pytest.mark.parametrize(
    ("owner", "text"),
    [(OURS, "mark web-1 (10001) as managed by qlop"), (UNMANAGED, "release web-1 (10001)")],
)
def test_history_names_a_change_of_the_owner(owner, text) -> None:
    record = replace(worlds.INTENDED, expects={expect.OWNER.name: owner})

    assert text in line.plain(history.history_lines(history.entries([record]), now=worlds.NOW))


def test_explanation_has_the_keys_of_the_manifest() -> None:
    options = {"onboot": "1", "startup": {"up": "30"}, "balloon": "2048", "other": "x"}
    want = replace(worlds.DESIRED.guests[worlds.WEB], options=options)

    fields = manifest_fields(want, None)

    shown = [fields[key] for key in ("onBoot", "startup.upDelay", "balloon", "other")]
    assert shown == ["true", "30s", "2GiB", "x"]


def test_fingerprint_of_a_plan_depends_on_its_actions() -> None:
    renamed = replace(worlds.PLAN, unmanaged=())
    fewer = replace(worlds.PLAN, actions=worlds.PLAN.actions[:-1])

    assert plan.plan_fingerprint(renamed) == plan.plan_fingerprint(worlds.PLAN)
    assert plan.plan_fingerprint(fewer) != plan.plan_fingerprint(worlds.PLAN)


def test_text_from_the_cluster_can_not_move_the_cursor() -> None:
    assert line.Span("a\x1b[2J\nb").text == "a\\x1b[2J\\nb"


def test_lines_can_be_read_back_from_json() -> None:
    lines = tuple(plan.plan_lines(worlds.PLAN))

    assert line.parse(json.loads(json.dumps(line.document(lines)))) == lines
    assert line.parse("nothing") == ()
    assert line.parse([[["x", "no-tone"], ["y"]], 3]) == ((),)


@pytest.mark.parametrize(
    ("have", "expected"),
    [
        pytest.param(
            replace(worlds.guest(10001, "web-1", Unknown("HTTP 595")), lock="backup"),
            ["config      not read: HTTP 595", "lock    backup"],
            id="unreadable-configuration",
        ),
        pytest.param(
            replace(
                worlds.guest(10001, "web-1", Absent()),
                pool=PoolId("front"),
                ha_state="started",
                memory_bytes=0,
            ),
            ["config  does not exist", "HA      started", "pool    front"],
            id="deleted-guest",
        ),
        pytest.param(
            worlds.guest(10001, "web-1", Known(replace(worlds.CONFIG, mark=None))),
            ["owner mark  no owner mark in its notes", "hardware id     uuid-1"],
            id="no-owner-mark",
        ),
    ],
)
def test_explanation_shows_the_state_in_the_cluster(
    have: ObservedGuest, expected: list[str]
) -> None:
    observed = replace(worlds.OBSERVED, guests={have.vmid: have})
    given = replace(worlds.INPUT, observed=observed)

    (found,) = explanation.explanations_of("web-1", inputs=given, plan=worlds.PLAN, records=())

    text = " ".join(line.plain(explain.explanation_lines(found, now=worlds.NOW)).split())
    assert [row for row in expected if " ".join(row.split()) not in text] == []


def test_explanation_of_a_short_manifest() -> None:
    want = replace(
        worlds.DESIRED.guests[worlds.WEB],
        vmid=VmId(10001),
        placement=Placement(spread=False),
        may_stop=False,
        change_policy=ChangePolicy(),
        disks=(),
        nics=(),
        options={},
    )
    service = replace(worlds.DESIRED.services[want.service], inherited={})
    desired = replace(worlds.DESIRED, guests={want.name: want}, services={want.service: service})
    given = replace(worlds.INPUT, desired=desired)

    (found,) = explanation.explanations_of("web-1", inputs=given, plan=worlds.QUIET, records=())

    text = line.plain(explain.explanation_lines(found, now=worlds.NOW))
    assert "within 3m, never by force" in text
    assert "on any node" in text
    assert "VMID       10001" in text
    assert "Inherited" not in text


def test_guest_that_is_destroyed_and_created_again_is_one_change() -> None:
    destroy = replace(
        worlds.DESTROY,
        reason="",
        action=DestroyGuest(
            subject=worlds.WEB, vmid=VmId(10001), kind=GuestKind.VM, node=worlds.PVE1
        ),
    )
    replaced = replace(worlds.PLAN, actions=(destroy, worlds.CLONE), findings=())

    text = line.plain(plan.plan_lines(replaced))

    (found,) = explanation.explanations_of("web-1", inputs=worlds.INPUT, plan=replaced, records=())
    assert "because" not in line.plain(explain.explanation_lines(found, now=worlds.NOW))[:200]
    assert text.startswith("± web-1 (10001 on pve2)\n")
    assert (
        "Plan: 1 guest to change, 2 guests need you. 2 actions, worst impact: data loss." in text
    )


def test_json_has_sorted_sets_and_other_values_as_text() -> None:
    assert json_value(frozenset({"b", "a"})) == ["a", "b"]
    assert json_value(Path("/x")) == "/x"
    assert json_value({("a", "b"): timedelta(seconds=2)}) == {"a/b": 2.0}


def test_status_with_orders_approvals_and_fuses() -> None:
    lines = status.status_lines(worlds.ORDERED, now=worlds.NOW, stale_after=STALE)

    golden.check("orders.txt", line.plain(lines))


def test_orders_as_json() -> None:
    document = status.status_document(worlds.ORDERED)

    golden.check(
        "orders.json",
        json.dumps({key: document[key] for key in ("orders", "asks", "fuses")}, indent=1) + "\n",
    )


def test_history_contains_orders() -> None:
    entries = history.with_orders(history.entries(worlds.RECORDS), worlds.ORDERS)
    for_web = history.with_orders((), worlds.ORDERS, "web")

    golden.check("history-orders.txt", line.plain(history.history_lines(entries, now=worlds.NOW)))
    assert for_web == (worlds.ORDERS[1],)


def test_history_of_a_name_shows_the_end_of_its_orders() -> None:
    ends = [
        Revoke(id=f"end-{one.id}", at=b.NOW, by="ani", reason="", until=b.NOW, order=one.id)
        for one in worlds.ORDERS
    ]

    found = history.with_orders((), [*worlds.ORDERS, *ends], "web")

    assert {order.id for order in found} == {"0f02", "end-0f02"}


def test_hold_is_left_to_the_approval_list_if_it_says_no_more() -> None:
    db = worlds.REBOOT.action.subject
    same = Held(reason=Hold.APPROVAL, message="asks", repeats_request=True)
    different = Held(reason=Hold.APPROVAL, message="asks, and the last attempt failed")

    def shown(held: Held) -> list[str]:
        verdicts = {db: SubjectVerdict(subject=db, vmid=VmId(10002), verdict=held)}
        plan_ = replace(worlds.QUIET, awaiting_approval=(worlds.REBOOT,), verdicts=verdicts)
        return line.plain(plan.plan_lines(plan_)).splitlines()

    assert [one for one in shown(same) if "Needs you" in one or "[approval]" in one] == []
    assert f"  ! db (10002): {different.message} [approval]" in shown(different)
    assert shown(same)[-1] == (
        "Plan: 1 guest needs you (1 approval, impact: downtime). 0/1 guests match their manifests."
    )


def test_plan_with_approvals_and_fuses() -> None:
    plan_ = replace(worlds.QUIET, awaiting_approval=(worlds.REBOOT,), fuses=(worlds.FUSE,))

    golden.check("plan-asks.txt", line.plain(plan.plan_lines(plan_)))


def test_object_of_the_cluster_is_explained_by_its_text_form() -> None:
    pool = Subject(SubjectKind.POOL, "hospital")
    declared = DesiredObject(
        subject=pool, options={"comment": "For patients"}, origin=Origin(file="cluster.yaml")
    )
    cluster = replace(worlds.INPUT.desired.cluster, objects=(declared,))
    given = replace(worlds.INPUT, desired=replace(worlds.INPUT.desired, cluster=cluster))
    action = AddObject(about=pool, options={"comment": "For patients"})
    add = PlannedObject(id=action_id(action), action=action, reason="it is missing", found=None)
    verdict = SubjectVerdict(subject=pool.object_id, vmid=None, verdict=Act(actions=(add.id,)))
    plan_ = replace(worlds.PLAN, actions=(add,), object_verdicts={pool.object_id: verdict})

    (found,) = explanation.explanations_of("pool/hospital", inputs=given, plan=plan_, records=())

    text = line.plain(explain.explanation_lines(found, now=worlds.NOW))
    assert text.startswith("pool/hospital\n")
    assert "add pool/hospital  [no impact]" in text
    assert "comment  For patients" in text
    assert explanation.explanations_of("pool/other", inputs=given, plan=plan_, records=()) == ()


def test_guest_may_be_named_with_its_kind() -> None:
    long, short = (
        explanation.explanations_of(
            name, inputs=worlds.INPUT, plan=worlds.PLAN, records=worlds.RECORDS
        )
        for name in ("guest/web", "web")
    )

    assert long == short


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("app-21", "did you mean app-2 or app-1 or app-20?"),
        ("printer", "`qlop status --all` shows all names"),
    ],
)
def test_unknown_name_gets_similar_ones_of_many(name: str, text: str) -> None:
    known = tuple(f"app-{number}" for number in range(21))

    assert subject_names.hint(name, known) == text


def test_unhealthy_guests_come_first() -> None:
    health = Health(
        condition=Condition.UNHEALTHY, since=worlds.NOW - timedelta(minutes=3), message="no answer"
    )
    lis = replace(worlds.subject(GuestName("lis"), 10009, Converged()), health=health)
    sick = replace(worlds.STATUS, subjects=(*worlds.STATUS.subjects, lis))

    text = line.plain(status.status_lines(sick, now=worlds.NOW, stale_after=STALE, is_whole=True))

    assert "lis not healthy for 3m: no answer" in " ".join(text.split())
    assert "lis 10009 pve1 running, unhealthy" in " ".join(text.split())
    assert text.index("not healthy") < text.index("Nodes")


def test_explanation_of_an_unhealthy_guest_begins_with_the_failure() -> None:
    site = Site(rules={"web": (rule(mode=HealingMode.OBSERVE),)}, records=[due(UNIT.text(), 1)])
    source = b.plan_input(site.desired(), site.observed(), fold(site.records))

    guests = subjects(source.desired, source.observed, source.history, site.plan())
    seen = replace(worlds.STATUS, subjects=guests, unhealthy=frozenset({"web"}))

    (found,) = explanation.explanations_of(
        "web", inputs=source, plan=site.plan(), records=(), status=seen
    )
    text = line.plain(explain.explanation_lines(found, now=b.NOW))

    note = "restart-unit nginx.service was due at 07:59:00 UTC, but heal.mode is report"
    assert text.splitlines()[1:4] == [
        f"  Down: Guest web is unhealthy. tcp :80: no answer (since {found.health.since:%F %R} UTC)",
        "  Remedy: Restart it with `qlop restart web`.",
        f"  The guest matches its manifest ({note}).",
    ]
    assert "tcp :80: restart-unit nginx.service, restart, reset (report)" in text
