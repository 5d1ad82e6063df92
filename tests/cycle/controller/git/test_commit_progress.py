"""A commit is complete when all guests that it changed match their manifests and work."""

from dataclasses import replace

import pytest

from qlop.cycle.controller.git.commit_progress import (
    changed_services,
    is_complete,
    new_records,
)
from qlop.model.desired.site_policy import Prune, Pruning
from qlop.model.desired.state import Desired
from qlop.model.guest.health import Condition, Health
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.folds.fold import fold
from qlop.model.ids import ServiceName
from qlop.model.status.status import SubjectStatus
from qlop.model.verdict import Act, Converged, Held, Hold
from tests.reporting.render import worlds

COMMIT = worlds.STATUS.commit
assert COMMIT is not None
WEB = ServiceName("web")
ACTIVE = CommitActive(at=worlds.NOW, commit=COMMIT, services=(WEB,))
READY = worlds.subject(worlds.WEB, 101, Converged())
HELD = Held(reason=Hold.ORPHANED, message="removed from the manifests")
WAITS = Held(reason=Hold.REMOVAL_UNCONFIRMED, message="Not in the manifests")


def health(condition: Condition) -> Health:
    return Health(condition=condition, since=worlds.NOW, message="port 80")


@pytest.mark.parametrize(
    ("subject", "expected"),
    [
        pytest.param(READY, True, id="matches"),
        pytest.param(replace(READY, health=health(Condition.HEALTHY)), True, id="healthy"),
        pytest.param(replace(READY, health=health(Condition.UNKNOWN)), False, id="starting"),
        pytest.param(replace(READY, health=health(Condition.UNHEALTHY)), False, id="unhealthy"),
        pytest.param(replace(READY, verdict=Act(actions=())), False, id="is-being-changed"),
        pytest.param(replace(READY, verdict=HELD), False, id="held"),
        pytest.param(replace(READY, verdict=HELD, orphan=True), True, id="removed-and-kept"),
        pytest.param(replace(READY, verdict=WAITS, orphan=True), False, id="shutdown-to-come"),
        pytest.param(
            worlds.subject(worlds.WEB, 101, Converged(), in_flight=True), False, id="in-flight"
        ),
        pytest.param(replace(READY, service=ServiceName("other"), verdict=HELD), True, id="other"),
    ],
)
def test_commit_waits_for_its_guests(subject: SubjectStatus, expected: bool) -> None:  # noqa: FBT001
    status = replace(worlds.STATUS, subjects=(subject,), stalled="")

    assert is_complete(ACTIVE, status) is expected


def test_new_commit_is_recorded_once() -> None:
    desired = worlds.INPUT.desired
    status = replace(worlds.STATUS, subjects=(READY,), stalled="")

    def records(*known: CommitActive | CommitDone) -> list[CommitActive | CommitDone]:
        return [
            *new_records(
                history=fold(known), commit=COMMIT, before=desired, now=desired, status=status
            )
        ]

    assert records() == [replace(ACTIVE, at=status.at, services=())]
    done = CommitDone(at=status.at, commit=ACTIVE.commit)
    assert records(ACTIVE) == [done]
    assert records(ACTIVE, done) == []


def test_commit_that_only_retires_a_removed_service_has_this_service() -> None:
    desired = worlds.INPUT.desired
    policy = replace(desired.cluster.policy, prune=Pruning(services={WEB: Prune.STOP}))
    retiring = replace(desired, cluster=replace(desired.cluster, policy=policy))
    status = replace(worlds.STATUS, subjects=(replace(READY, service=WEB, orphan=True),))

    def services(before: Desired, now: Desired) -> object:
        (found,) = new_records(
            history=fold([]), commit=COMMIT, before=before, now=now, status=status
        )
        return isinstance(found, CommitActive) and found.services

    assert (services(desired, retiring), services(retiring, retiring)) == ((WEB,), ())


def test_nothing_is_complete_while_the_cluster_is_unknown() -> None:
    desired = worlds.INPUT.desired
    status = replace(worlds.STATUS, subjects=(READY,), stalled="no quorum")
    found = new_records(
        history=fold([ACTIVE]), commit=COMMIT, before=desired, now=desired, status=status
    )

    assert [*found] == []


def test_changed_services_are_found() -> None:
    desired = worlds.INPUT.desired
    first, *others = desired.services
    without = replace(desired, services={name: desired.services[name] for name in others})

    assert changed_services(desired, desired) == ()
    assert changed_services(desired, without) == (first,)
    assert changed_services(None, desired) == tuple(desired.services)


@pytest.mark.parametrize("is_by_qlop", [True, False])
def test_only_a_persons_commit_takes_over_a_waiting_change(*, is_by_qlop: bool) -> None:
    desired = worlds.INPUT.desired
    waiting = next(iter(desired.services))
    history = fold([replace(ACTIVE, services=(waiting,))])
    commit = replace(COMMIT, id="b" * 40, is_by_qlop=is_by_qlop)

    (record,) = new_records(
        history=history, commit=commit, before=None, now=desired, status=worlds.STATUS
    )

    assert (waiting in record.services) is not is_by_qlop
    assert record.follows == COMMIT.id
