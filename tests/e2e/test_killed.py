"""A daemon that is killed at any step finishes its work after a restart, and repeats nothing.

Six actions run at once: create, clone, configure, migrate, snapshot and start. So qlop has to wait
only once for lost answers, which takes a minute. The cluster delays its answers to keep actions in
progress until the daemon is killed.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from pvesim.core.faults import Effect, Fault, Match
from pvesim.messages import SimRequest
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import Dispatched, Finished, Intended, JournalRecord, Outcome
from tests.e2e.served import (
    Daemon,
    Site,
    managed_vm,
    run_daemon,
    serve_site,
    service,
    spec,
    wait,
    wait_until,
)
from tests.time_limits import TIMEOUT_S

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real processes, and a minute of waiting for lost answers
    pytest.mark.timeout(170),
]

VERBS = {Verb.CREATE, Verb.CLONE, Verb.CONFIGURE, Verb.MIGRATE, Verb.SNAPSHOT, Verb.START}
CLONED = "{clone: {template: 9000, full: true, storage: nas}}"
WANTED = (
    service("created", GuestKind.CONTAINER, networks="[{bridge: vmbr0, address: dhcp}]"),
    service("cloned", source=CLONED, disks="", memory="2GiB"),
    service("configured", onBoot="true"),
    service("migrated", placement="{nodes: [pve2]}"),
    service("snapshotted", snapshots="{keep: [good]}"),
    service("started", power="running"),
)
GUESTS = (
    managed_vm("configured", 10_010),
    managed_vm("migrated", 10_011),
    managed_vm("snapshotted", 10_012),
    managed_vm("started", 10_013),
)
ONCE = [
    "POST /nodes/pve1/qemu/10011/migrate",
    "POST /nodes/pve1/qemu/10012/snapshot",
    "POST /nodes/pve1/qemu/10013/status/start",
    "PUT /nodes/pve1/qemu/10010/config",
]
"""Requests that must be sent exactly once, as well as one creation and one clone."""


@pytest.fixture
def site(tmp_path: Path, unsent: tuple[Site, Daemon]) -> Iterator[Site]:
    del unsent  # Start its minute of waiting now, while the other tests run.
    with serve_six_guests(tmp_path) as found:
        yield found


@contextmanager
def serve_six_guests(home: Path) -> Iterator[Site]:
    """Serve a cluster with manifests that need six actions."""
    with serve_site(home, spec(*GUESTS)) as found:
        found.declare(*WANTED)
        found.confirm_missing()
        yield found


@pytest.fixture(scope="module")
def unsent(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Site, Daemon]]:
    """Kill a daemon after it has recorded all actions and sent none. Then start another one.

    Before an action on an existing guest, the daemon reads its configuration. This answer is
    delayed. For new guests the request itself is cut off.
    """
    with serve_six_guests(tmp_path_factory.mktemp("unsent")) as site:

        def is_check_before_action(request: SimRequest) -> bool:
            vmids = {record.vmid for record in site.records() if isinstance(record, Intended)}
            is_read = request.method == "GET" and request.path.endswith("/config")
            return is_read and any(f"/{vmid}/" in request.path for vmid in vmids)

        site.cluster.is_late = is_check_before_action
        for route in ("POST */lxc", "POST */clone"):
            match = Match(route=route)
            site.cluster.arm(Fault(effect=Effect.REFUSE, match=match, times=None))
        with run_daemon(site) as first:
            wait_until(lambda: intended(site) == VERBS, why=lambda: (intended(site), first.log()))
            assert site.cluster.changes == []
            first.kill()
        disarm(site)
        for tenth in (0, 2, 4):  # Kill further daemons at other moments.
            with run_daemon(site) as daemon:
                wait_until(daemon.answers, why=daemon.log)
                wait(tenth / 10)
                daemon.kill()
        with run_daemon(site) as last:
            yield site, last


def _has_task(record: JournalRecord) -> bool:
    return isinstance(record, Dispatched) and record.upid is not None


def intended(site: Site) -> set[Verb]:
    return {record.verb for record in site.records() if isinstance(record, Intended)}


def finished(site: Site) -> set[Verb]:
    records = site.records()
    verbs = {record.action: record.verb for record in records if isinstance(record, Intended)}
    return {
        verbs[record.action]
        for record in records
        if isinstance(record, Finished) and record.outcome is Outcome.SUCCEEDED
    }


def _have_ended(site: Site, count: int) -> bool:
    """Return whether ``count`` actions have ended, and no request is on its way.

    A lost answer to such a request would cost a minute.
    """
    in_flight = fold(site.records()).inflight.values()
    return len(finished(site)) >= count and all(action.dispatched for action in in_flight)


def disarm(site: Site) -> None:
    """End all faults and delays."""
    site.cluster.disarm()
    site.cluster.is_late = lambda _: False


def expect_completion(site: Site) -> None:
    """Start another daemon, and check that all work is done and nothing was repeated."""
    disarm(site)
    with run_daemon(site) as second:
        # If a request was on its way, qlop waits a minute for its answer.
        wait_until(second.is_converged, within_s=2 * TIMEOUT_S, why=second.log)
        expect_no_secret(site, second)
    expect_once(site)


def expect_once(site: Site) -> None:
    """Check that all guests match their manifests, and that no request was repeated."""
    routes = site.cluster.routes()
    creations = [route for route in routes if route.startswith("POST") and route.endswith("/lxc")]
    clones = [route for route in routes if route.endswith("/9000/clone")]
    assert (len(creations), len(clones)) == (1, 1), routes
    assert sorted(set(routes)) == routes, "a request was repeated"
    assert [route for route in ONCE if route not in routes] == []
    world = site.cluster.world
    names = [
        guest.config.get("name", guest.config.get("hostname", ""))
        for guest in world.guests.values()
        if guest.vmid >= 10_000
    ]
    assert sorted(names) == [
        "cloned",
        "configured",
        "created",
        "migrated",
        "snapshotted",
        "started",
    ]
    assert world.guests[10_011].node == "pve2"
    assert list(world.guests[10_012].snapshots) == ["good"]
    assert world.guests[10_010].config["onboot"] == "1"
    assert all(guest.lock is None for guest in world.guests.values())
    history = fold(site.records())
    assert (history.inflight, history.failures) == ({}, {})


def expect_no_secret(site: Site, running: Daemon) -> None:
    """Check that the secret of the token is on no page, and in no file."""
    secret = (site.home / "sim" / "token").read_text().strip()
    pages = [
        "/page/overview",
        "/status",
        "/plan",
        "/events",
        "/history",
        "/metrics",
        "/explain/created",
    ]
    texts = [running.get(path)[1] for path in pages]
    assert all(texts)
    state = (file for file in site.journal.parent.iterdir() if file.is_file())
    files = [file.read_bytes().decode(errors="replace") for file in state]
    assert not any(secret in text for text in [*texts, *files])


def test_killed_after_all_requests_before_any_answer(site: Site) -> None:
    site.cluster.is_late = lambda request: request.method != "GET"
    with run_daemon(site) as first:
        wait_until(lambda: len(site.cluster.changes) == len(VERBS), why=site.cluster.routes)
        assert not [record for record in site.records() if isinstance(record, Dispatched)]
        first.kill()
    expect_completion(site)


def test_killed_while_all_tasks_run(site: Site) -> None:
    site.cluster.is_late = lambda request: "/tasks/UPID" in request.path
    tasks = VERBS - {Verb.CONFIGURE}
    with run_daemon(site) as first:
        wait_until(lambda: sum(_has_task(record) for record in site.records()) == len(tasks))
        assert not finished(site) & tasks
        first.kill()
    expect_completion(site)


def test_killed_after_each_finished_action(site: Site) -> None:
    for count in range(1, len(VERBS)):
        with run_daemon(site) as daemon:
            wait_until(partial(_have_ended, site, count), why=daemon.log)
            daemon.kill()
    expect_completion(site)


def test_killed_after_all_records_before_any_request(
    unsent: tuple[Site, Daemon],
) -> None:
    site, last = unsent
    wait_until(lambda: finished(site) == VERBS, within_s=2 * TIMEOUT_S, why=site.cluster.routes)
    wait_until(lambda: not fold(site.records()).inflight)
    last.terminate()
    expect_completion(site)
