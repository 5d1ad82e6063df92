"""``qlop apply --plan`` does exactly what the plan file contains, or refuses it."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.e2e.served import SECRET, Site, managed_vm, serve_site, service, spec, wait_until

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # real HTTPS
    pytest.mark.timeout(180),
]

STEADY = service("steady", onBoot="true")
WEB = service("web")
APP_PORT = 18_711


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with serve_site(tmp_path, spec(managed_vm("steady", 10_010, onboot="0")), speed=10) as found:
        found.declare(STEADY, WEB)
        found.confirm_missing()
        yield found


def saved_plan(site: Site) -> Path:
    file = site.home / "plan.json"
    assert site.qlop("plan", "--out", str(file)).returncode == 2
    assert file.stat().st_mode & 0o077 == 0
    return file


def test_plan_file_is_applied_and_contains_no_secret(site: Site) -> None:
    file = saved_plan(site)

    done = site.qlop("apply", "--plan", str(file), "--json")

    result = json.loads(done.stdout)
    assert (done.returncode, result["ending"], result["left_out"]) == (0, "converged", [])
    assert len(site.cluster.changes) == 2
    assert SECRET not in file.read_text()
    assert site.qlop("plan").returncode == 0


@pytest.mark.parametrize(
    ("command", "word"),
    [
        pytest.param("guest 10010 set onboot=1", "no longer needed", id="fewer-actions"),
        pytest.param("guest 10010 set memory=1024", "needed now", id="more-actions"),
    ],
)
def test_plan_file_is_refused_after_a_change_of_the_cluster(
    site: Site, command: str, word: str
) -> None:
    file = saved_plan(site)
    site.do(command)
    listed_at = site.server.now() + 15  # PVE's list may show old data for ten seconds.
    wait_until(lambda: site.server.now() > listed_at)
    before = site.cluster.routes()

    done = site.qlop("apply", "--plan", str(file))

    assert done.returncode == 1, done.stdout
    assert "the cluster or the manifests have changed" in done.stdout
    assert word in done.stdout
    assert site.cluster.routes() == before


def test_plan_file_is_refused_after_a_change_of_the_manifests(site: Site) -> None:
    file = saved_plan(site)
    site.declare(STEADY)

    done = site.qlop("apply", "--plan", str(file))

    assert (done.returncode, site.cluster.changes) == (1, [])
    assert "the manifests: revision" in done.stdout


@pytest.mark.parametrize(
    "content",
    ["", "{}", "[1]", '{"format": "qlop-plan/1"}'],
    ids=["empty", "object", "list", "older-format"],
)
def test_file_without_a_plan_is_refused(site: Site, content: str) -> None:
    file = site.home / "plan.json"
    file.write_text(content)

    done = site.qlop("apply", "--plan", str(file))

    assert (done.returncode, site.cluster.changes) == (1, [])
    assert "plan" in done.stderr


CAREFUL = service(
    "careful",
    source="{clone: {template: debian-12-cloud, storage: nas}}",
    disks="",
    memory="MEMORY",
    power="running",
    networks="[{bridge: vmbr0, address: 127.7.0.1/8}]",
    cloudInit="{user: admin}",
    health=f"[{{tcp: {{port: {APP_PORT}}}, interval: 1s, timeout: 1s, failures: 1, startPeriod: 1s}}]",
    rollback="{mode: auto, watch: 4s}",
    changes="{impact: {reboot: do}}",
)


def test_change_with_a_trial_is_applied_from_a_plan_file(
    tmp_path: Path,
) -> None:
    with serve_site(tmp_path, spec()) as site:
        site.declare(CAREFUL.replace("MEMORY", "512MiB"))
        assert site.qlop("apply").returncode == 0
        site.do(f"guest 10000 address 127.7.0.1 {APP_PORT}")
        site.declare(CAREFUL.replace("MEMORY", "768MiB"))
        file = saved_plan(site)
        planned = [
            action["id"].split("/")[1] for action in json.loads(file.read_text())["actions"]
        ]

        done = site.qlop("apply", "--plan", str(file), "--json")

        assert planned == ["snapshot", "configure", "reboot"], file.read_text()
        assert (done.returncode, json.loads(done.stdout)["ending"]) == (0, "converged"), done
        assert "POST /nodes/pve1/qemu/10000/status/reboot" in site.cluster.routes()


def test_action_that_is_not_in_the_plan_file_is_not_done_while_others_continue(
    tmp_path: Path,
) -> None:
    with serve_site(tmp_path, spec(), speed=10) as site:
        site.declare(
            WEB,
            service("later", power="running", dependsOn="[front]"),
            service("front", power="running", update="{readyAfter: 10s}"),
        )
        file = saved_plan(site)
        document = json.loads(file.read_text())
        document["later"] = [
            action for action in document["later"] if action["subject"] != "later"
        ]
        file.write_text(json.dumps(document))

        done = site.qlop("apply", "--plan", str(file))

        assert done.returncode == 3, done.stdout
        assert "not in the plan, so not done: start later" in done.stdout
        started = [path for path in site.cluster.routes() if path.endswith("/status/start")]
        assert len(started) == 1
