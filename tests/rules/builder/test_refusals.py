"""A refusal ends the request for one change. Healing and backups of the guest continue."""

from dataclasses import replace
from datetime import timedelta

from qlop.adapters.journal import order_json
from qlop.model.action.action_id import approval_key
from qlop.model.orders.orders import NEVER, Approve
from qlop.model.verdict import Hold
from qlop.reporting.descriptions.order import order_document
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner.change_policies import CORES, having
from tests.features.backups.plan import test_backups as backups
from tests.features.healing.plan.site import RESTART, Site, rule

PENDING = having(cores="4", pending=["cores"])


def wanting_cores(source):
    guests = {**source.desired.guests, "web": b.desired_guest(options=CORES)}
    return replace(source, desired=replace(source.desired, guests=guests))


def refusal(source):
    (asked,) = (
        one for one in planning.audited(source).awaiting_approval if one.action.subject == "web"
    )
    head = planning.ORDER | {"until": b.NOW + timedelta(days=30)}
    return Approve(**head, action=approval_key(asked.action), since=NEVER)


SOURCE = wanting_cores(b.plan_input(b.desired(b.desired_guest()), b.observed(PENDING)))
REFUSAL = refusal(SOURCE)


def test_refused_change_is_not_made_and_not_asked_for():
    plan = planning.audited(planning.ordered(SOURCE, REFUSAL))

    held = planning.held(plan)
    assert (plan.actions, plan.awaiting_approval, held.reason) == ((), (), Hold.APPROVAL)
    assert held.message.startswith("Not approved: ani has refused to reboot the guest")
    assert "`qlop revoke o`" in held.remedy


def test_audit_does_not_take_a_refusal_for_an_approval():
    plan = planning.audited(planning.approved(SOURCE))

    assert planning.refusals(planning.ordered(SOURCE, REFUSAL), plan) == ["consent"]


def refused_in(site):
    guest = site.guest("web")
    config = replace(guest.config.value, options={"agent": "1", **CORES}, pending=frozenset(CORES))
    site.changed["web"] = replace(guest, config=planning.known(config))
    source = wanting_cores(b.plan_input(site.desired(), site.observed()))

    return planning.audited(planning.ordered(source, refusal(source)))


def test_guest_is_healed_after_a_refusal():
    assert planning.verbs(refused_in(Site())) == ("restart-unit",)


def test_person_is_called_if_healing_would_apply_the_refused_change():
    held = planning.held(refused_in(Site(rules={"web": (rule(RESTART),)})))

    assert held.reason is Hold.UNHEALTHY
    assert "pending changes of cores, which were refused" in held.message


def test_guest_is_backed_up_after_a_refusal():
    source = wanting_cores(backups.source(guests=(PENDING,), lacking="Sys.Modify on /"))

    plan = planning.audited(planning.ordered(source, refusal(source)))

    assert planning.verbs(plan) == ("back-up",)


def test_refusal_is_stored_as_an_approval_and_shown_as_a_refusal():
    line = order_json.encode(REFUSAL)

    assert line.startswith('{"format":2,"order":"approve"')
    assert order_document(order_json.decode(line))["kind"] == "refuse"
    assert order_document(REFUSAL)["text"].startswith("refuse reboot of web")
