"""By default, only keys that are removed after the baseline of a guest are restored."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.model.desired.change_policy import ChangePolicy
from qlop.model.guest.value_record import (
    Entry,
    checksum,
    parse_record,
    proof_of,
    record_in,
    record_text,
)
from qlop.model.history.records import History
from tests import builders as b

DEFAULT = ChangePolicy(restores_removed=True, has_baseline=True)
KEEP = ChangePolicy(has_baseline=True)
RESTORE = ChangePolicy(restores_removed=True)
WITH_KEY = {"cpuunits": "200"}


def last_plan(*commits, present="200"):
    """Plan each pair of a policy and options in turn. qlop has once changed 150 to 200."""
    record = {"cpuunits": Entry(earlier="150", written=checksum("200"))}
    mark = replace(b.mark(), record=record_text(record))
    have = b.config(
        mark, options={"name": "web", "cpuunits": present}, nics=[b.nic(bridge="vmbr0")]
    )
    history = History(confirmed_values={b.WEB_VMID: frozenset({proof_of("cpuunits", "150")})})
    for policy, options in commits:
        want = b.desired_guest(options={"name": "web", **options}, change_policy=policy)
        plan = planner.plan(
            b.plan_input(b.desired(want), b.observed(b.guest(config=have)), history)
        )
        seen = {one.vmid: one for one in plan.seen.watched} if plan.seen else {}
        history = replace(history, watched={**history.watched, **seen})
    return plan


@pytest.mark.parametrize(
    ("commits", "is_restored"),
    [
        pytest.param([(DEFAULT, {})], False, id="gone-at-the-first-plan"),
        pytest.param([(DEFAULT, {}), (DEFAULT, {})], False, id="gone-since-the-first-plan"),
        pytest.param([(DEFAULT, WITH_KEY), (DEFAULT, {})], True, id="removed-later"),
        pytest.param(
            [(KEEP, WITH_KEY), (KEEP, {}), (DEFAULT, {})], False, id="removed-under-keep"
        ),
        pytest.param([(KEEP, WITH_KEY), (DEFAULT, {})], True, id="removed-together-with-keep"),
        pytest.param([(DEFAULT, {}), (RESTORE, {})], True, id="written-restore"),
    ],
)
def test_removed_key(commits, is_restored):
    plan = last_plan(*commits)

    values = [planned.action.set.get("cpuunits") for planned in plan.on_guests]
    assert values == (["150"] if is_restored else [])
    assert bool(plan.verdicts["web"].warnings) is not is_restored


def test_record_is_completed_only_after_the_keys_have_changed():
    unchanged = last_plan((DEFAULT, WITH_KEY), (DEFAULT, WITH_KEY))
    changed = last_plan((DEFAULT, WITH_KEY), (DEFAULT, {**WITH_KEY, "onboot": "0"}))

    assert not unchanged.on_guests
    assert [[*planned.action.set] for planned in changed.on_guests] == [["description"]]


def test_key_that_returns_has_the_present_value_as_its_earlier_one():
    (write,) = last_plan((DEFAULT, {}), (DEFAULT, {"cpuunits": "300"})).on_guests

    assert parse_record(record_in(write.notes))["cpuunits"].earlier == "200"


def test_key_that_returns_to_its_earlier_value_leaves_the_baseline():
    plan = last_plan((DEFAULT, {}), (DEFAULT, WITH_KEY), present="150")

    assert plan.seen.watched[0].baseline.left == ()
