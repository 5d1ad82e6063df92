"""What kills the application of one replica does not reach the next, also with ``reportOnly``."""

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.inherited.examples import bench as benches
from tests.inherited.examples.bench import Bench
from tests.inherited.site import part
from tests.inherited.test_bad_updates import REPORTING, approve_as_printed, begin_round
from tests.inherited.test_patching import rows
from tests.inherited.test_updates import is_patched

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each runs a daemon.

WEB = """\
apiVersion: qlop/v1
kind: Service
metadata: {name: web}
spec:
  type: vm
  replicas: 2
  memory: 1GiB
  source: {clone: {template: debian-12-cloud}}
  cloudInit: {}
  agent: true
  networks: [{bridge: vmbr0, address: dhcp}]
  changes: {impact: {reboot: do}}
"""


@contextlib.contextmanager
def with_web(root: Path) -> Iterator[Bench]:
    with benches.opened(root, part("debian-12-cloud", "wiki")) as bench:
        bench.site.manifest("web").write_text(WEB)
        bench.site.add("web", REPORTING)
        bench.site.sleep_through(300)
        yield bench


def memories(bench: Bench) -> list[str]:
    return [bench.option(name, "memory") for name in ("web-1", "web-2")]


def test_rollout_stops_at_a_check_that_the_change_has_broken(tmp_path):
    with with_web(tmp_path) as bench:
        site = bench.site
        bench.accident("web-1", "slow-start 9000")

        site.add("web", "memory: 1536MiB")
        site.sleep_through(400)
        assert memories(bench) == ["1536", "1024"]
        assert "web-1 fails a check that passed before" in " ".join(
            bench.run("qlop status").split()
        )

        site.stop_daemon()
        site.add("web", "memory: 2GiB")
        site.start_daemon()
        site.sleep_through(400)
        assert memories(bench) == ["2048", "1024"]

        site.add("web", "health: null")
        site.sleep_through(300)
        assert memories(bench) == ["2048", "2048"]


def test_check_that_failed_before_holds_no_rollout(tmp_path):
    with with_web(tmp_path) as bench:
        bench.site.add("web", "memory: 1536MiB")
        bench.site.sleep_through(300)
        assert memories(bench) == ["1536", "1536"]
        bench.accident("web-1", "slow-start 9000")
        bench.accident("web-1", "crash-app")
        bench.site.sleep_through(120)

        bench.site.add("web", "memory: 2GiB")
        bench.site.sleep_through(300)

        assert memories(bench) == ["2048", "2048"]


@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_replacement_stops_at_a_check_that_the_new_guest_fails(tmp_path, order):
    with with_web(tmp_path) as bench:
        site = bench.site
        first, second = bench.running("web-1"), bench.running("web-2")
        site.add("web", f"update: {{order: {order}}}")
        site.add("web", "changes: {fields: {replace: do}}")
        site.in_gui("debian-12-cloud", "POST", "/clone", newid="9100", name="next", full="1")
        site.wait(120)
        site.in_gui("next", "POST", "/template")
        site.add("web", "source: {clone: {template: next}}")

        def successors() -> list:
            return [new for new in bench.named("web-1") if new is not first and new.is_running]

        bench.wait_until(successors)
        (successor,) = successors()
        site.do(f"guest {successor.vmid} app wrong")
        site.sleep_through(600)

        assert bench.named("web-2") == [second]
        assert first.is_running == (order == "start-first")

        site.do(f"guest {successor.vmid} recover")
        bench.wait_until(lambda: not (first.is_running or second.is_running))


def test_restart_of_a_service_waits_for_the_replica_before(tmp_path):
    with with_web(tmp_path) as bench:
        site, run = bench.site, bench.site.guest("web-2").run
        bench.accident("web-1", "slow-start 9000")

        site.type("qlop restart web --no-wait", terminal=False)
        site.sleep_through(400)
        assert site.guest("web-2").run is run

        site.type("qlop restart web-2 --wait", terminal=False)
        assert site.guest("web-2").run is not run


def test_quick_rollback_by_a_person_holds_the_other_replica(tmp_path):
    with with_web(tmp_path) as bench:
        site = bench.site
        for name in ("web-1", "web-2"):
            bench.accident(name, "bad-update down")
        begin_round(bench)
        bench.wait_until(lambda: is_patched(bench, "web-1"))
        site.sleep_through(20)

        site.stop_daemon()  # So no cycle sees the guest stopped, and judges the update by that.
        (snapshot,) = site.guest("web-1").snapshots
        site.in_gui("web-1", "POST", f"/snapshot/{snapshot}/rollback", start="1")
        site.wait(40)
        site.start_daemon()
        site.sleep_through(420)
        assert not is_patched(bench, "web-2")
        bench.skip_to("wed", 5)
        site.wait(60)
        bench.skip_to("tue", 22, week=2)
        site.sleep_through(600)
        assert [is_patched(bench, name) for name in ("web-1", "web-2")] == [False, False]
        assert "web-1 was rolled back" in rows(bench)["web-2"]["reason"]

        site.add("web", "health: null")
        approve_as_printed(bench, rows(bench)["web-1"]["remedy"])
        bench.wait_until(lambda: is_patched(bench, "web-2"), minutes=30)
