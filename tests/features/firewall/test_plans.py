"""The planner and the audit agree on the changes of access that must wait."""

from dataclasses import replace
from itertools import pairwise

import pytest

from qlop.cycle.safety.audit import checked
from qlop.features.firewall.plan import security_group
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import COMMENT, ObservedObject, mark_text
from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.source_name import source_name
from qlop.model.features.balancer import Balancer, Route
from qlop.model.features.files import DesiredFile, ports_line, with_mark
from qlop.model.features.firewall import (
    Access,
    AccessMode,
    Allowed,
    FirewallQuestion,
    FirewallReading,
    GuestFirewall,
    Network,
    ServiceFirewall,
    group_rule,
)
from qlop.model.guest.guest import FileLocation, Power
from qlop.model.history.folds.fold import folding_of
from qlop.model.history.records import Failure, History, Inflight, InterruptedCreation
from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import EVERYTHING, Acknowledge, BreakGlass, Rename, Suspend
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.subject import access_of
from qlop.model.verdict import Hold
from qlop.prediction.lookahead import look_ahead
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.files.plan.test_guest_files import read

QLOP = Allowed(source="qlop", addresses=("10.0.0.1/32",))
WARDS = Allowed(source="wards", protocol="tcp", ports=(80, 80), addresses=("10.0.30.0/24",))
ENFORCED = Access(mode=AccessMode.ENFORCE, allowed=(QLOP, WARDS))
REPORTED, NO_WARDS = replace(ENFORCED, mode=AccessMode.REPORT), replace(ENFORCED, allowed=(QLOP,))
FILTERED, OPEN = (
    GuestFirewall(options={"enable": "1"}, rules=(group_rule("qlop-web"),)),
    GuestFirewall(),
)
BUILD = source_name(b.desired_guest().source)


def web(index: int = 1, build: str = BUILD, power: Power = Power.RUNNING) -> ObservedGuest:
    mark = b.mark(index=index, vmid=9999 + index, build=build)
    return b.guest(mark.vmid, config=b.config(mark), power=power)


def site(
    *guests: ObservedGuest,
    want: Access | None = ENFORCED,
    have: Access = ENFORCED,
    rules: GuestFirewall = FILTERED,
) -> PlanInput:
    """Return web servers that all have ``rules``, and a security group that allows ``have``."""
    names = ["web", *(f"web-{guest.vmid - 9999}" for guest in guests[1:])]
    desired = b.desired(
        *(
            replace(b.desired_guest(), index=i, name=GuestName(name))
            for i, name in enumerate(names, 1)
        )
    )
    desired = replace(
        desired,
        cluster=replace(desired.cluster, networks={"qlop": Network(addresses=QLOP.addresses)}),
        services={b.WEB: replace(desired.services[b.WEB], access=want)},
    )
    content, subject = security_group.content_of("qlop-web", have, 1), access_of(b.WEB)
    comment = f"{content.version.text} {mark_text(b.CLUSTER, subject)}"
    found = ServiceFirewall(
        is_cluster_on=True,
        group=ObservedObject(subject=subject, options={COMMENT: comment}),
        rules=content.rules,
        sets=content.sets,
        guests={guest.vmid: rules for guest in guests},
    )
    reading = FirewallReading(
        question=FirewallQuestion(service=b.WEB), found=Known(found), read_at=b.NOW
    )
    observed = replace(b.observed(*guests), firewalls={b.WEB: reading})
    return b.plan_input(desired, observed, History(security_groups=frozenset({b.WEB})))


def publishing(source: PlanInput, listen: int) -> PlanInput:
    """Let the guest also be a balancer, with a list of clients that was written for port 80."""
    route = Route(service=b.WEB, port=8080, check_port=8080, listen=listen)
    file = DesiredFile(path=route.allow_file, content="")
    service = replace(
        source.desired.services[b.WEB], balancer=Balancer(routes=(route,)), files=(file,)
    )
    location = FileLocation(vmid=b.WEB_VMID, node=b.PVE1, path=file.path)
    files = {location: read(with_mark(replace(file, content=ports_line(80, 8080))))}
    desired = replace(source.desired, services={b.WEB: service})
    observed = replace(source.observed, guest_files=files, load_balancers={b.WEB_VMID: Absent()})
    return replace(source, desired=desired, observed=observed)


@pytest.mark.parametrize(
    "source",
    [
        pytest.param(site(web(), have=REPORTED), id="enforce"),
        pytest.param(site(web(), want=NO_WARDS), id="lost-source"),
        pytest.param(site(web(build=""), rules=OPEN), id="adopted-guest"),
        pytest.param(site(web(), rules=GuestFirewall(rules=(group_rule("own"),))), id="own-rules"),
        *(
            pytest.param(site(web(), rules=GuestFirewall(options={key: value})), id=f"own-{key}")
            for key, value in {"policy_out": "DROP", "ipfilter": "1", "enable": "1"}.items()
        ),
        pytest.param(site(web(), want=None), id="removed-group"),
        pytest.param(publishing(site(web()), 81), id="published-port"),
    ],
)
def test_audit_requires_an_unused_approval(source: PlanInput) -> None:
    approved = planning.approved(source)
    plan = planning.audited(approved)
    used = replace(source.history, tried=dict.fromkeys(approved.orders.approvals, b.NOW))

    assert planning.refusals(source, plan) == ["consent"]
    assert planning.refusals(replace(approved, history=used), plan) == ["consent"]


@pytest.mark.parametrize(
    "source",
    [
        pytest.param(site(web(), have=NO_WARDS), id="new-source"),
        pytest.param(site(web(), rules=OPEN), id="created-guest"),
        pytest.param(site(web(build=""), want=REPORTED, rules=OPEN), id="back-to-report"),
        pytest.param(publishing(site(web()), 80), id="same-port"),
    ],
)
def test_harmless_change_needs_no_approval(source: PlanInput) -> None:
    assert len(planning.audited(source).actions) == 1


@pytest.mark.parametrize("other", [web(2), replace(web(2), config=Unknown("no answer"))])
def test_audit_keeps_a_group_that_another_guest_may_use(other: ObservedGuest) -> None:
    source = planning.approved(site(web(), want=None))
    observed = replace(source.observed, guests={**source.observed.guests, other.vmid: other})

    assert planning.refusals(replace(source, observed=observed), planning.audited(source)) == [
        "not-empty"
    ]


@pytest.mark.parametrize(
    ("real", "code"),
    [
        (site(b.guest(config=b.config(b.mark("db"))), rules=OPEN), "not-ours"),
        (site(b.guest(config=b.config(b.mark(), hardware_id="uuid:1")), rules=OPEN), "not-ours"),
        (site(web(), want=None, rules=OPEN), "unwanted"),
        (
            planning.ordered(site(web(), rules=OPEN), Suspend(**planning.ORDER, scope=EVERYTHING)),
            "suspended",
        ),
    ],
)
def test_audit_refuses_a_rule_for_the_wrong_guest(real: PlanInput, code: str) -> None:
    assert planning.refusals(real, planning.audited(site(web(), rules=OPEN))) == [code]


def test_audit_refuses_a_list_that_admits_more_than_the_firewall() -> None:
    plan = planning.audited(publishing(site(web(), want=REPORTED, have=REPORTED), 80))

    assert planning.refusals(publishing(site(web()), 80), plan) == ["unwanted"]


def test_harmless_change_needs_an_approval_after_it_has_shut_a_path() -> None:
    source = site(web(), have=NO_WARDS)
    (planned,) = planning.audited(source).actions
    failure = Failure(count=1, at=b.NOW, error="invalid", message="", has_shut_path=True)
    history = replace(source.history, failures={planned.id: failure})

    assert len(planning.audited(replace(source, history=history)).awaiting_approval) == 1


def test_refused_rules_do_not_hold_the_guest() -> None:
    source = site(web(power=Power.STOPPED), want=NO_WARDS)

    plan = checked(source, planning.audited(planning.approved(source)))

    assert [one.action for one in plan.actions] == [planning.START]


def test_fuse_holds_rules_that_cut_off_many_guests() -> None:
    source = planning.approved(site(*map(web, range(1, 5)), want=NO_WARDS))
    held = planning.audited(source)
    (fuse,) = held.fuses
    order = Acknowledge(**planning.ORDER, fuse=fuse.fingerprint, actions=fuse.actions)

    assert (held.actions, "disconnect 4 of 4 guests" in fuse.message) == ((), True)
    for word in (order, BreakGlass(**planning.ORDER, scope=EVERYTHING)):
        assert planning.refusals(source, planning.audited(planning.ordered(source, word))) == [
            "fuse"
        ]


def test_fuse_counts_guests_whose_rules_were_not_read() -> None:
    unread = (replace(web(index), power=Power.UNKNOWN) for index in (3, 4))
    source = site(web(1), web(2), *unread, want=NO_WARDS)
    observed = replace(source.observed, firewalls=site(web(1), web(2)).observed.firewalls)

    (fuse,) = planning.audited(planning.approved(replace(source, observed=observed))).fuses

    assert "disconnect 4 of 4 guests" in fuse.message


def test_fuse_counts_neither_stopped_guests_nor_new_sources() -> None:
    three = planning.approved(
        site(web(1), web(2), web(3), web(4, power=Power.STOPPED), want=NO_WARDS)
    )

    assert planning.audited(three).on_objects
    assert planning.audited(site(*map(web, range(1, 5)), have=NO_WARDS)).on_objects


OFF = web(power=Power.STOPPED)


def never_ran(source: PlanInput, vmid: VmId = OFF.vmid) -> PlanInput:
    known = KnownGuest(
        vmid=vmid, kind=OFF.kind, name="web", node=OFF.node, replica=(b.WEB, 1), has_run=False
    )
    return replace(source, history=replace(source.history, last_known={vmid: known}))


@pytest.mark.parametrize(
    "source", [site(OFF, rules=OPEN), replace(site(OFF), observed=b.observed(OFF))]
)
def test_only_a_new_guest_waits_for_its_rule(source: PlanInput) -> None:
    assert planning.answer(planning.audited(never_ran(source))) is Hold.DEPENDENCY
    assert planning.refusals(never_ran(source), planning.audited(source)) == ["unfiltered"]


def test_guest_of_an_interrupted_creation_waits_for_its_rule() -> None:
    source = site(OFF, rules=OPEN)
    creation = InterruptedCreation(
        at=b.NOW,
        service=b.WEB,
        index=1,
        name=GuestName("web"),
        vmid=OFF.vmid,
        kind=OFF.kind,
        node=OFF.node,
        verb=Verb.CREATE,
        is_certain=True,
    )
    history = replace(source.history, interrupted_creations={OFF.vmid: creation})
    interrupted = replace(source, history=history)

    assert planning.answer(planning.audited(interrupted)) is Hold.DEPENDENCY
    assert planning.refusals(interrupted, planning.audited(source)) == ["unfiltered"]


@pytest.mark.parametrize("source", [site(OFF), site(OFF, have=REPORTED, rules=OPEN)])
def test_new_guest_starts_with_its_rule_or_before_rules_are_enforced(source: PlanInput) -> None:
    assert planning.actions(planning.audited(never_ran(source))) == (planning.START,)


def may_replace(source):
    """Return the input with a guest whose replacement needs no approval."""
    (want,) = source.desired.guests.values()
    policy = replace(want.change_policy, fields={REPLACE: ChangeMode.DO})
    guests = {want.name: replace(want, change_policy=policy)}
    return replace(source, desired=replace(source.desired, guests=guests))


def test_old_guest_runs_until_its_successor_has_the_rule() -> None:
    old = b.guest(config=b.config(b.mark(build="old", next_build=BUILD, line="0:10000")))
    config = b.config(b.mark(vmid=10001, generation=1, build=BUILD, line="0:10000"))
    new = b.guest(10001, power=Power.STOPPED, config=config)
    source = replace(site(old, new, rules=OPEN), desired=may_replace(site(old)).desired)

    assert planning.answer(planning.audited(source)) == ("shutdown", "configure", "start")
    assert planning.answer(planning.audited(never_ran(source, new.vmid))) is Hold.DEPENDENCY


@pytest.mark.parametrize(
    ("last_action", "power", "answer"),
    [
        (Verb.SHUTDOWN, Power.STOPPED, ("configure", "start")),
        (Verb.HAND_OVER, Power.STOPPED, ("configure", "start")),
        pytest.param(Verb.SHUTDOWN, Power.RUNNING, Hold.DEPENDENCY, id="failed-shutdown"),
        pytest.param(Verb.REPLACE, Power.STOPPED, Hold.DEPENDENCY, id="stopped-by-hand"),
    ],
)
def test_unreadable_firewall_does_not_prolong_the_outage_of_a_replacement(
    last_action: Verb, power: Power, answer: object
) -> None:
    old = b.guest(
        power=power, config=b.config(b.mark(build="old", next_build=BUILD, line="0:10000"))
    )
    config = b.config(b.mark(vmid=10001, generation=1, build=BUILD, line="0:10000"))
    new = b.guest(10001, power=Power.STOPPED, config=config)
    source = never_ran(replace(may_replace(site(old)), observed=b.observed(old, new)), new.vmid)
    last = Inflight(intended=b.intended(last_action), ended_at=b.NOW)
    history = replace(source.history, ended={last.intended.subject: last})

    assert planning.answer(planning.audited(replace(source, history=history))) == answer


def test_prediction_continues_after_the_rule_of_a_new_guest() -> None:
    future = look_ahead(site(), planning.audited(site()), folding_of(()))

    assert future.observed is not None
    assert future.observed.guests[b.WEB_VMID].power is Power.RUNNING


@pytest.mark.parametrize("names", [("old", "web"), ("web", "other", "web")])
def test_audit_follows_the_last_rename_of_a_service(names: tuple[ServiceName, ...]) -> None:
    mark = b.mark(names[0], build=BUILD)
    source = site(b.guest(config=b.config(mark)), rules=OPEN)
    for old, new in pairwise(names):
        order = Rename(
            **planning.ORDER | {"id": old}, old=old, new=new, guests={mark.vmid: mark.hardware_id}
        )
        source = planning.ordered(source, order)

    assert planning.audited(source).on_objects
