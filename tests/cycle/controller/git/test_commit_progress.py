"""A commit is complete when all guests that it changed match their manifests and work."""

from dataclasses import replace

import pytest

from qlop.cycle.controller.git.caused_work import earlier_requests
from qlop.cycle.controller.git.commit_progress import (
    changed_services,
    is_complete,
    new_records,
)
from qlop.model.action.action_id import approval_key
from qlop.model.desired.site_policy import Prune, Pruning
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import Condition, Health
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import History
from qlop.model.ids import GuestName, ServiceName
from qlop.model.outcomes.changed_key import GUEST, ChangedKey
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


def with_keys(active: CommitActive, *keys: str, guest: str = "web-1") -> CommitActive:
    changes = (
        ChangedKey(guests=(GuestName(guest),), kind=GuestKind.VM, key=key, field=key)
        for key in keys
    )
    return replace(active, changes=tuple(changes))


@pytest.mark.parametrize(
    ("first", "second", "earlier", "stays"),
    [
        pytest.param(["memory"], ["onBoot"], (), True, id="other-key"),
        pytest.param(["disks.scsi1"], ["disks.scsi10"], (), True, id="other-disk"),
        pytest.param(["memory"], ["memory", "onBoot"], (), False, id="same-key"),
        pytest.param(["disks.scsi1"], ["disks.scsi1.size"], (), False, id="inner-key"),
        pytest.param(["disks.scsi1.size"], ["disks.scsi1"], (), False, id="outer-key"),
        pytest.param([GUEST], ["memory"], (), False, id="new-guest"),
        pytest.param(["memory"], [GUEST], (), False, id="removed-guest"),
        pytest.param([], ["memory"], (), False, id="first-unknown"),
        pytest.param(["memory"], [], (), False, id="second-unknown"),
        pytest.param(["memory"], ["onBoot"], None, False, id="of-an-older-release"),
    ],
)
def test_only_a_commit_of_the_same_key_takes_over(first, second, earlier, stays) -> None:
    later = replace(ACTIVE, commit=replace(COMMIT, id="b" * 40), earlier=earlier)

    history = fold([with_keys(ACTIVE, *first), with_keys(later, *second)])

    assert (COMMIT.id in history.incomplete_commits) is stays


def test_finished_service_is_recorded_once() -> None:
    desired = worlds.INPUT.desired
    other = replace(READY, name="db", service=ServiceName("db"), verdict=HELD)
    status = replace(worlds.STATUS, subjects=(READY, other), stalled="")
    both = replace(ACTIVE, services=(WEB, other.service))

    def records(*known: CommitActive | CommitDone) -> list[CommitActive | CommitDone]:
        history = fold(known)
        return [
            *new_records(
                history=history, commit=COMMIT, before=desired, now=desired, status=status
            )
        ]

    part = CommitDone(at=status.at, commit=ACTIVE.commit, subjects=(), services=(WEB,))
    assert records(both) == [part]
    assert records(both, part) == []


REBOOT = replace(
    worlds.REBOOT, action=replace(worlds.REBOOT.action, subject=READY.name), service=WEB
)
ASKS = Held(reason=Hold.APPROVAL, message="Waiting for an approval", repeats_request=True)
KNOWN = (approval_key(REBOOT.action),)


@pytest.mark.parametrize(
    ("changes", "requests", "earlier", "expected"),
    [
        pytest.param({}, [REBOOT], KNOWN, True, id="earlier-request"),
        pytest.param({}, [REBOOT], (), False, id="own-request"),
        pytest.param({}, [], KNOWN, False, id="request-of-an-object"),
        pytest.param({"verdict": WAITS}, [REBOOT], KNOWN, False, id="other-hold"),
        pytest.param({"verdict": Act(actions=(), held=ASKS)}, [REBOOT], KNOWN, False, id="acts"),
        pytest.param({"health": health(Condition.UNHEALTHY)}, [REBOOT], KNOWN, False, id="sick"),
    ],
)
def test_commit_does_not_wait_for_an_earlier_request(changes, requests, earlier, expected) -> None:
    guest = replace(READY, **{"verdict": ASKS, **changes})
    status = replace(worlds.STATUS, subjects=(guest,), awaiting_approval=tuple(requests))

    assert is_complete(replace(ACTIVE, earlier=earlier), status) is expected


def test_earlier_request_counts_if_a_key_of_the_commit_may_wait_for_it() -> None:
    whole = ChangedKey(
        guests=(READY.name,), kind=GuestKind.VM, key=GUEST, field=GUEST, is_open=True
    )
    lacking = replace(ACTIVE, changes=(whole,), earlier=KNOWN)
    old = replace(worlds.PLAN, awaiting_approval=(REBOOT, worlds.REBOOT))
    guest = replace(READY, verdict=ASKS)
    status = replace(worlds.STATUS, subjects=(guest,), awaiting_approval=(REBOOT,))

    assert earlier_requests(old, with_keys(ACTIVE, "onBoot"), History()) == KNOWN
    assert earlier_requests(old, lacking, History()) == ()
    assert not is_complete(lacking, status)
