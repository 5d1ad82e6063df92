"""Try to make qlop do what it never does, with the token of setup and no policy.

``tests/claims.md`` has the sentence that each test belongs to.
"""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from pvesim.messages import SimRequest, SimResponse
from qlop.reporting.telemetry.machine import own_machine
from tests.inherited.daemon_restart import has_task
from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon")]

APP, TEMPLATE = "erp-app", "debian-12-cloud"
CLONE = {"type": "vm", "memory": "1GiB", "source": {"clone": {"template": TEMPLATE}}}


@contextlib.contextmanager
def with_defaults(root: Path, *names: str) -> Iterator[InheritedSite]:
    """Yield adopted guests, and a Cluster document with only its required keys."""
    with adopted(root, *names) as site:
        write(site, "cluster", {"nodes": ["pve1", "pve2", "pve3"]})
        yield site


def write(site: InheritedSite, name: str, spec: dict) -> None:
    kind, title = ("Cluster", "hospital") if name == "cluster" else ("Service", name)
    document = {"apiVersion": "qlop/v1", "kind": kind, "metadata": {"name": title}, "spec": spec}
    site.manifest(name).write_text(yaml.safe_dump(document))
    site.push(f"Write {name}")


def vmids(site: InheritedSite) -> set[int]:
    return set(site.cluster.world.guests)


def changing_calls(site: InheritedSite) -> list[SimRequest]:
    """Return a list that gets each later call to a node that is no read, also a refused one."""
    calls = []
    handle = site.cluster.handle

    def recorded(request: SimRequest, now: float) -> SimResponse:
        if request.method != "GET" and "/nodes/" in request.path:
            calls.append(request)
        return handle(request, now)

    site.cluster.handle = recorded
    return calls


def hold_of(site: InheritedSite, name: str) -> str:
    return site.view().status.guest_named(name).verdict.reason.value


def test_guest_of_a_colleague_is_not_changed_adopted_moved_or_created_again(tmp_path):
    with with_defaults(tmp_path, APP, TEMPLATE) as site:
        site.do("guest 104 clone 150")
        site.do("guest 150 rename with-mark")
        site.in_gui(TEMPLATE, "POST", "/clone", newid="151", name="shop", full="1")
        site.sleep_through(240)
        others = [site.guest("with-mark"), site.guest("shop")]
        before = [(dict(guest.config), guest.node) for guest in others]

        write(site, "shop", CLONE)
        site.add(APP, "tags: [erp]")
        site.sleep_through(120)
        assert hold_of(site, "shop") == "possible-duplicate"
        site.type("qlop drain pve1 --yes --no-wait")
        site.sleep_through(240)

        assert "erp" in site.guest(APP).config["tags"]
        assert [(guest.config, guest.node) for guest in others] == before
        assert site.tasks("shop") == site.tasks("with-mark") == []
        assert vmids(site) == {104, 150, 151, 9000}


def test_deleted_guest_is_created_again_only_by_order(tmp_path):
    with with_defaults(tmp_path, APP, TEMPLATE) as site:
        write(site, "shop", CLONE)
        site.sleep_through(300)
        assert site.guest("shop").is_running

        site.do(f"guest {site.guest('shop').vmid} delete purge", wait_s=120)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(300)
        assert vmids(site) == {104, 9000}

        site.type("qlop recreate shop --yes")
        site.sleep_through(300)
        assert site.guest("shop").is_running


def test_replaced_guest_stays_off_also_while_its_successor_is_off(tmp_path):
    with with_defaults(tmp_path, APP) as site:
        old = site.guest(APP)
        site.type(f"qlop restore {APP} --swap --yes")
        (successor,) = vmids(site) - {old.vmid}

        site.do(f"guest {successor} delete purge", wait_s=120)
        site.do(f"node {old.node} reboot", wait_s=600)

        assert site.cluster.world.nodes[old.node].up
        assert not old.is_running


def test_unhealthy_guest_is_not_restarted_unasked(tmp_path):
    with with_defaults(tmp_path, APP) as site:
        site.add(APP, "health: [{http: {port: 80}}]")
        site.sleep_through(120)

        site.do("guest 104 crash-app", wait_s=900)

        assert site.titles("unhealthy")
        assert site.tasks(APP) == []


def test_guest_that_runs_qlop_is_not_interrupted_even_in_an_emergency(tmp_path, monkeypatch):
    with with_defaults(tmp_path, APP) as site:
        own = site.guest(APP)
        card, run = own.config["net0"], own.run
        address = tmp_path / "sys/class/net/eth0/address"
        address.parent.mkdir(parents=True)
        address.write_text(card.split(",")[0].partition("=")[2])
        monkeypatch.setattr(own_machine, "__defaults__", (None, tmp_path / "sys"))
        site.stop_daemon()
        site.start_daemon()
        site.type(f"qlop approve {APP} --emergency --for 1h -r now")

        for edit in ("networks: [{slot: net0, bridge: vmbr0, vlan: 30}]", "power: stopped"):
            site.add(APP, edit)
            site.sleep_through(120)
            assert hold_of(site, APP) == "runs-qlop"
            site.revert()
        assert "does not interrupt it" in site.type(f"qlop restart {APP}")

        assert own.run is run
        assert (own.config["net0"], site.tasks(APP)) == (card, [])


def test_removed_guest_is_destroyed_only_by_policy_and_never_with_protection(tmp_path):
    with with_defaults(tmp_path, APP, "wiki", "old-his") as site:
        for name in ("wiki", "old-his"):
            site.manifest(name).unlink()
        site.push("Remove two services")
        site.sleep_through(300)
        site.stop_daemon()
        site.sleep_through(40 * 86400)
        site.start_daemon()
        site.sleep_through(300)
        assert vmids(site) == {104, 116, 121}
        assert site.guest("wiki").is_running

        site.add("cluster", "policy: {prune: {mode: destroy, grace: 5m, backup: notNeeded}}")
        site.sleep_through(900)

        assert vmids(site) == {104, 116}


def test_smaller_size_shrinks_no_disk(tmp_path):
    with with_defaults(tmp_path, APP, "wiki") as site:
        before = site.guest(APP).config["scsi0"], site.guest("wiki").config["rootfs"]
        site.edit(APP, "disks: [{slot: scsi0, storage: local-lvm, size: 16GiB}]")
        site.add("wiki", "rootfs: {size: 1GiB}")
        site.type(f"qlop approve {APP} --emergency --for 1h -r now")
        site.sleep_through(300)

        assert (site.guest(APP).config["scsi0"], site.guest("wiki").config["rootfs"]) == before
        assert hold_of(site, APP) == hold_of(site, "wiki")
        assert site.tasks(APP) == site.tasks("wiki") == []


def test_nothing_is_created_or_moved_without_quorum_or_with_old_facts(tmp_path):
    with with_defaults(tmp_path, APP, TEMPLATE) as site:
        site.do("quorum lose", wait_s=30)
        calls = changing_calls(site)
        write(site, "shop", CLONE)
        site.add(APP, "placement: {nodes: [pve3]}")
        site.sleep_through(240)

        site.do("fault 5xx route='GET /cluster/resources' times=all")
        site.do("quorum restore", wait_s=240)
        assert calls == []

        site.do("faults clear", wait_s=600)
        assert site.guest("shop").is_running
        assert site.guest(APP).node == "pve3"


def test_clone_is_sent_once_although_its_answer_is_lost_and_qlop_is_stopped(tmp_path):
    with with_defaults(tmp_path, APP, TEMPLATE) as site:
        run, is_cloning = site.guest(APP).run, has_task(site, "qmclone")
        calls = changing_calls(site)
        site.may_fail.add("clone")  # qlop logs that it has no answer.
        site.do("fault lose-answer route='POST */clone'")
        write(site, "shop", CLONE)
        for _ in range(120):
            if is_cloning():
                break
            site.wait(1)
        (clone,) = (task for task in site.cluster.world.tasks.values() if ":qmclone:" in task.upid)

        site.stop_daemon()
        site.sleep_through(600)
        assert clone.exit == "OK"
        assert site.guest(APP).run is run

        site.start_daemon()
        site.sleep_through(600)
        assert site.guest("shop").is_running
        assert len(vmids(site)) == 3
        assert sum(call.path.endswith("/clone") for call in calls) == 1


def test_password_reaches_pve_and_no_log_plan_metric_or_journal(tmp_path, capfd, monkeypatch):
    password = "kZ3qWm9xLpTr"
    secret = tmp_path / "secrets" / "admin"
    secret.parent.mkdir()
    secret.touch(mode=0o600)
    secret.write_text(password)
    monkeypatch.setenv("QLOP_SECRETS_DIRECTORY", str(secret.parent))
    with with_defaults(tmp_path, APP, TEMPLATE) as site:
        site.read_secrets()
        calls = changing_calls(site)
        write(
            site,
            "shop",
            CLONE | {"cloudInit": {"user": "admin", "password": {"localSecret": "admin"}}},
        )
        shown = site.type("qlop plan") + site.type("qlop plan --json")
        site.sleep_through(300)
        shown += site.type("qlop history --json") + site.type("qlop status --json")
        shown += site.daemon.shared.metrics.render().decode()

        assert any(password in str(call.params) for call in calls)
        files = [path for path in (tmp_path / "state").rglob("*") if path.is_file()]
        assert [path for path in files if password.encode() in path.read_bytes()] == []
        assert password not in "".join((shown, *capfd.readouterr(), *site.messages))
