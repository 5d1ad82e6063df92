"""Health checks, rollouts and rollbacks get their defaults, and errors in them are reported."""

from datetime import timedelta

import pytest

from qlop.manifest.load import load
from qlop.model.desired.change_policy import Rollback, RollbackMode, Update
from qlop.model.desired.state import DesiredService
from qlop.model.guest.health import AgentCheck, Check, HttpCheck, RunningCheck, TcpCheck
from qlop.model.ids import ServiceName
from qlop.model.messages.finding import Finding
from tests.manifest.trees import CLUSTER, CONTAINER, VM, codes, loaded, service, tree

S10, S5 = timedelta(seconds=10), timedelta(seconds=5)


def web(spec: str) -> DesiredService:
    desired = loaded(service(spec)).desired
    assert desired is not None
    return desired.services[ServiceName("web")]


@pytest.mark.parametrize(
    ("text", "check"),
    [
        ("running: true", RunningCheck()),
        ("agent: true, interval: 30s", AgentCheck(interval=timedelta(seconds=30))),
        ("tcp: {port: 5432}", TcpCheck(port=5432)),
        ("http: {port: 80}", HttpCheck(port=80)),
        (
            (
                "http: {port: 443, path: '/up?x=1', scheme: https, status: 200, host: a.b,"
                " verify: false}, timeout: 2s, failures: 5, successes: 2, startPeriod: 0s"
            ),
            HttpCheck(
                port=443,
                path="/up?x=1",
                scheme="https",
                lowest=200,
                highest=200,
                host="a.b",
                verify=False,
                timeout=timedelta(seconds=2),
                failures=5,
                successes=2,
                start_period=timedelta(0),
            ),
        ),
        ("http: {port: 80, status: 200-299}", HttpCheck(port=80, highest=299)),
    ],
)
def test_health_check_is_read_with_its_defaults(text: str, check: Check) -> None:
    assert web(f"{VM}agent: true\nhealth: [{{{text}}}]\n").checks == (check,)


def test_service_without_settings_has_the_defaults() -> None:
    found = web(VM)

    assert (found.checks, found.update, found.rollback, found.depends_on) == (
        (),
        Update(batch_size=1, canary=0, max_unavailable=1),
        Rollback(mode=RollbackMode.NONE),
        frozenset(),
    )


def test_update_and_rollback_are_read() -> None:
    found = web(
        VM + "replicas: 9\n"
        "update: {canary: 1, pauseAfterCanary: 1h, batchSize: 3, maxUnavailable: 2,"
        " progressDeadline: 30m, readyAfter: 0s}\n"
        "rollback: {mode: auto, watch: 10m, disks: true, memory: true}\n"
    )

    assert found.update == Update(
        canary=1,
        pause_after_canary=timedelta(hours=1),
        batch_size=3,
        max_unavailable=2,
        progress_deadline=timedelta(minutes=30),
        ready_after=timedelta(0),
    )
    assert found.rollback == Rollback(
        mode=RollbackMode.AUTO, watch=timedelta(minutes=10), disks=True, memory=True
    )


@pytest.mark.parametrize(
    ("more", "findings"),
    [
        pytest.param(
            "health: [{}]\n", [("one-check", "spec.health[0]")], id="check-without-a-type"
        ),
        pytest.param(
            "health: [{running: true, tcp: {port: 1}}]\n",
            [("one-check", "spec.health[0]")],
            id="check-with-two-types",
        ),
        pytest.param(
            "health: [{command: ' '}]\n", [("missing", "spec.health[0].command")], id="no-command"
        ),
        pytest.param(
            "health: [{command: pg_isready}]\nagent: false\n",
            [("contradiction", "spec.health[0].command")],
            id="command-without-agent",
        ),
        pytest.param(
            "health: [{command: dir}]\nosType: win11\n",
            [("wrong-kind", "spec.health[0].command")],
            id="command-on-windows",
        ),
        pytest.param(
            "health: [{query: SELECT 1}]\nagent: true\n",
            [],
            id="query-without-dump",
        ),
        pytest.param(
            "health: [{agent: true}]\nagent: false\n",
            [("contradiction", "spec.health[0].agent")],
            id="agent-disabled",
        ),
        pytest.param(
            "health: [{tcp: {port: 1}}]\n", [("no-address", "spec.health[0]")], id="no-address"
        ),
        pytest.param(
            "replicas: 2\nupdate: {canary: 2}\n",
            [("no-effect", "spec.update.canary")],
            id="all-guests-are-canaries",
        ),
        pytest.param(
            "agent: true\nhealth: [{tcp: {port: 1}}]\nrollback: {mode: auto, watch: 1m}\n",
            [("too-small", "spec.rollback.watch")],
            id="watch-too-short",
        ),
        pytest.param(
            "dependsOn: [web]\n", [("itself", "spec.dependsOn[0]")], id="depends-on-itself"
        ),
        pytest.param(
            "dependsOn: [db]\n",
            [("unknown-service", "spec.dependsOn")],
            id="depends-on-an-unknown-service",
        ),
    ],
)
def test_error_is_reported_at_its_field(more: str, findings: list[tuple[str, str]]) -> None:
    assert codes(loaded(service(VM + more))) == findings


def test_agent_check_and_memory_snapshot_are_refused_for_a_container() -> None:
    more = "health: [{agent: true}]\nrollback: {mode: auto, memory: true}\n"

    found = codes(loaded(service(CONTAINER + more)))

    assert ("wrong-kind", "spec.health[0].agent") in found
    assert any(field == "spec.rollback.memory" for _, field in found)


@pytest.mark.parametrize("status", ["99", "600", "x", "300-200", "200-"])
def test_invalid_http_status_is_refused(status: str) -> None:
    text = f"{VM}health: [{{http: {{port: 80, status: {status}}}}}]\n"

    assert [code for code, _ in codes(loaded(service(text)))] == ["malformed"]


def test_circular_dependency_is_an_error_of_each_service() -> None:
    result = load_all(a="dependsOn: [b]\n", b="dependsOn: [c]\n", c="dependsOn: [a]\n", d="")

    assert [finding.code for finding in result] == ["contradiction"] * 3
    assert result[0].text == "a: dependsOn is circular: a needs b needs c needs a"


def load_all(**services: str) -> list[Finding]:
    texts = [service(VM + more, name=name) for name, more in services.items()]
    return list(load(tree(CLUSTER, *texts)).findings)


@pytest.mark.parametrize(
    ("more", "same"),
    [
        pytest.param("description: another\n", True, id="notes"),
        pytest.param("tags: [x]\n", True, id="tags"),
        pytest.param("replicas: 3\n", True, id="replicas"),
        pytest.param("placement: {nodes: [pve1]}\n", True, id="placement"),
        pytest.param("update: {canary: 0}\n", True, id="update"),
        pytest.param("cpu: {cores: 4}\n", False, id="cores"),
        pytest.param("memory: 4GiB\n", False, id="memory"),
        pytest.param("agent: true\nhealth: [{tcp: {port: 80}}]\n", False, id="checks"),
    ],
)
def test_fingerprint_changes_only_with_the_configuration_of_the_guests(
    more: str, *, same: bool
) -> None:
    text = VM if "memory" not in more else VM.replace("memory: 2GiB\n", "")

    assert (web(text + more).fingerprint == web(VM).fingerprint) is same


def test_commands_have_different_names_without_their_arguments() -> None:
    found = web(
        f"{VM}health:\n"
        "  - command: /usr/bin/mariadb-admin -phunter2 ping\n"
        "  - {command: [mariadb-admin, 'a b'], heal: {restart: true}}\n"
        "  - command: PGPASSWORD=a/hunter2 psql\n"
    )

    names = [check.name for check in found.checks]
    assert names == ["command mariadb-admin", "command mariadb-admin (2)", "command"]
    assert found.checks[1].words == ("mariadb-admin", "a b")
    assert [rule.check for rule in found.healing] == [names[1]]
