"""The accidents. Each hits some guests, waits for the alarms, and lets a person end it."""

from collections.abc import Callable, Sequence
from functools import partial

from pvesim.guests import power
from tests.inherited.full_setup import Pair
from tests.laws.incidents.oracle import REBOOT_S
from tests.laws.incidents.stage import Stage
from tests.laws.incidents.truth import Fault
from tests.simulated import long_gap

Names = Sequence[str]

_STOP_S = 4 * 60
HANG_S = 10 * 60
_BOOT_S = 12 * 60
_EXCUSE_S = 30 * 60
"""So soon must people know of a stop, a hang, a failed boot, and a hang behind a task or a lock."""


def _stop(stage: Stage, names: Names, verb: str) -> None:
    for name in names:
        stage.expect_outage(name, verb, _STOP_S)
        stage.do(f"guest {{}} {verb}", name)
        stage.truth.note_crash(name)


def _hang(stage: Stage, names: Names, within_s: float, verb: str = "hang") -> None:
    for name in names:
        is_visible = stage.has_check(name) or stage.has_agent(name)
        if verb.endswith("-app"):
            is_visible = stage.has_check_of_application(name)
        stage.expect_outage(name, verb, within_s, is_visible=is_visible)
    stage.do(f"guest {{}} {verb}", *names)


def _mend(stage: Stage, names: Names) -> None:
    """Follow the printed remedies. Without one, a person looks at the console."""
    broken = [name for name in names if not stage.truth.has_booted(name)]
    advised = [name for name in broken if stage.follow_remedy(Fault.OUTAGE, name)]
    stage.wait_while(lambda: not all(map(stage.truth.has_booted, advised)), 120)
    for name in broken:
        if stage.truth.has_booted(name):
            continue
        if name in advised:
            stage.oracle.object("remedy", f"the printed command has not mended {name}")
        run = stage.truth.guest(name).run
        if run is None:
            stage.in_gui(name, "POST", "/status/start")
        elif run.paused:
            stage.in_gui(name, "POST", "/status/resume")
        else:
            stage.do("guest {} recover", name)


def _vms(stage: Stage, names: Names) -> Names:
    return [name for name in names if stage.is_vm(name)]


def stop(stage: Stage, names: Names, verb: str) -> None:
    _stop(stage, names if verb == "crash" else _vms(stage, names), verb)
    stage.await_alarms()
    _mend(stage, names)


def pause_with_busy_monitor(stage: Stage, names: Names) -> None:
    """PVE lists a VM as running if its monitor does not answer."""
    names = _vms(stage, names)
    _stop(stage, names, "pause")
    stage.await_alarms()
    stage.do("guest {} monitor busy", *names)
    stage.wait(200)
    stage.do("guest {} monitor free", *names)
    _mend(stage, names)


def crash_often(stage: Stage, names: Names) -> None:
    for _ in range(6):
        _stop(stage, names, "crash")
        stage.wait(50)
        _mend(stage, names)
        stage.wait(190)


def hang(stage: Stage, names: Names, verb: str = "hang") -> None:
    _hang(stage, names, HANG_S, verb)
    stage.await_alarms()
    _mend(stage, names)


def hang_at_boot(stage: Stage, names: Names) -> None:
    _hang(stage, names, _BOOT_S, "hang-at-boot")
    for name in names:
        stage.in_gui(name, "POST", "/status/reboot")
    stage.wait(30)
    stage.await_alarms()
    _mend(stage, names)


def hang_again_after_reset(stage: Stage, names: Names) -> None:
    names = _vms(stage, names)
    _hang(stage, names, HANG_S)
    stage.await_alarms()
    for name in names:
        if not stage.truth.works(name):
            stage.do("guest {} hang-at-boot", name)
            stage.in_gui(name, "POST", "/status/reset")
    stage.wait(300)
    _mend(stage, names)


def hang_until_reset(stage: Stage, names: Names) -> None:
    """A person is quicker than the alarm."""
    names = _vms(stage, names)
    _hang(stage, names, HANG_S)
    stage.wait(240)
    for name in names:
        if not stage.truth.works(name):
            stage.in_gui(name, "POST", "/status/reset")
    stage.wait(60)
    stage.await_alarms()


def hang_in_backup(stage: Stage, names: Names) -> None:
    # A node makes one backup at a time.
    names = [*{stage.truth.guest(name).node: name for name in names}.values()]
    stage.do("guest {} backup stall", *names)
    for name in names:
        stage.back_up(name)
    stage.wait(30)
    _hang(stage, names, _EXCUSE_S)
    stage.await_alarms()
    stage.do("task vzdump {} stop", *names)
    stage.do("guest {} backup flow", *names)
    _mend(stage, names)


def stale_lock(stage: Stage, names: Names, *, hangs: bool = False) -> None:
    stage.do("lock {} snapshot-delete", *names)
    if hangs:
        _hang(stage, names, _EXCUSE_S)
    stage.await_alarms()
    for name in names:
        if not stage.follow_remedy(Fault.LOCK, name):
            stage.do("unlock {}", name)
    stage.do("guest {} recover", *names)


def full_guest(stage: Stage, names: Names) -> None:
    names = [name for name in names if stage.has_agent(name) or not stage.is_vm(name)]
    stage.do("guest {} load disk 97", *names)
    stage.await_alarms()
    stage.do("guest {} recover", *names)


def fault_after_acceptance(stage: Stage, names: Names) -> None:
    """The data disk of a recorder is always full. Its system disk then fills up too."""
    name = next(filter(stage.has_agent, (*names, *stage.truth.vmids)))
    fact = Fault.FULL_GUEST, name
    stage.truth.stated.add(fact)
    stage.do("guest {} load /video 99", name)
    stage.await_alarms()
    stage.close()
    stage.accept(fact)
    full_guest(stage, [name])


def takeover_in_outage(stage: Stage, names: Names, pair: Pair) -> None:
    """Each alarm and its end come once, whichever daemon is active."""

    def take_over() -> None:
        stage.note("the standby takes over")
        stage.truth.restarts.append(stage.truth.world.now)
        pair.take_over()
        pair.start_standby()
        stage.wait(240)

    _hang(stage, names, HANG_S)
    stage.await_alarms()
    take_over()
    _mend(stage, names)
    stage.close()
    take_over()


def broken_endpoint(stage: Stage, names: Names, service: str) -> None:
    """A service stops on the node that qlop talks to, and a guest crashes on another one."""
    others = [name for name in names if stage.truth.guest(name).node != "pve1"]
    stage.do(f"service pve1 {service} down")
    stage.wait(60)
    stop(stage, others[:1], "crash")
    stage.await_alarms()
    stage.do(f"service pve1 {service} up")


def full_storage(stage: Stage, names: Names) -> None:
    """QEMU halts the VM that writes first."""
    guest = stage.truth.guest(names[0])
    volume = power.root_volume(stage.truth.world, guest)
    storage = f"{volume.storage}@{guest.node}"
    stage.expect_outage(names[0], "full storage", _STOP_S)
    stage.site.may_fail.add("resume")
    stage.do(f"storage {storage} fill 100%")
    stage.do(f"volume {volume.volid}@{guest.node} write 100M")
    stage.await_alarms()
    stage.do(f"storage {storage} fill 0%")
    _mend(stage, names)


def bad_pool(stage: Stage, names: Names) -> None:
    """The pool vanishes from the list, which is no recovery."""
    node = stage.truth.guest(names[0]).node
    stage.do(f"zpool {node} tank DEGRADED")
    stage.await_alarms()
    stage.do(f"zpool {node} tank gone")
    stage.wait(480)
    stage.do(f"zpool {node} tank ONLINE")


def dead_service(stage: Stage, names: Names, service: str) -> None:
    node = stage.truth.guest(names[0]).node
    stage.do(f"node {node} {service} down")
    stage.await_alarms()
    stage.do(f"node {node} {service} up")


def hang_then_dead_service(stage: Stage, names: Names) -> None:
    """A guest that can't be seen any more has not recovered."""
    _hang(stage, names[:1], HANG_S)
    stage.await_alarms()
    dead_service(stage, names, "daemon")
    _mend(stage, names)


def _take_down(stage: Stage, node: str, fault: Fault, within_s: float = _STOP_S) -> None:
    if fault is Fault.SHUT_DOWN:
        within_s += REBOOT_S
    for name in stage.truth.vmids:
        if stage.truth.guest(name).node == node:
            stage.expect_outage(name, fault.value, within_s, node=node)
    stage.truth.stated.add((fault, node))
    stage.do(f"node {node} {'down' if fault is Fault.POWER_CUT else 'shutdown'}")


def _bring_up(stage: Stage, node: str, fault: Fault) -> None:
    stage.truth.stated.remove((fault, node))
    stage.do(f"node {node} up")


def lose_node(stage: Stage, names: Names, fault: Fault, off_s: float) -> None:
    """The nodes of the guests fail one after the other, so the cluster keeps its quorum."""
    for node in sorted({stage.truth.guest(name).node for name in names}):
        _take_down(stage, node, fault, _STOP_S if off_s > _STOP_S else off_s + _STOP_S)
        stage.wait(off_s)
        _bring_up(stage, node, fault)
        stage.wait(30)
        stage.await_tasks()
        stage.close()


def look_at_booting_node(stage: Stage, name: str, fault: Fault) -> None:
    """A cycle sees the node online before pvestatd has published anything."""
    node = stage.truth.guest(name).node
    _take_down(stage, node, fault)
    stage.wait(REBOOT_S + 300 if fault is Fault.SHUT_DOWN else 420)
    # This is right after a round of the status daemons.
    stage.wait((stage.truth.world.pushed_at[node] - stage.now) % 10 + 0.1)
    _bring_up(stage, node, fault)
    stage.site.ask_for_cycle()
    stage.wait(30)
    stage.await_tasks()


def blackout(stage: Stage, _: Names) -> None:
    """All nodes and qlop's machine are without power for four hours."""
    with stage.without_qlop():
        for node in stage.truth.world.nodes:
            _take_down(stage, node, Fault.POWER_CUT)
        stage.skip(4 * 3600)
        for node in stage.truth.world.nodes:
            _bring_up(stage, node, Fault.POWER_CUT)
        stage.wait(60)


def crash_in_gap(stage: Stage, names: Names) -> None:
    with stage.without_qlop():
        stage.wait(600)
        _stop(stage, names, "crash")
        stage.wait(1800)
    stage.await_alarms()
    _mend(stage, names)


def crash_after_gap(stage: Stage, names: Names, hours: int) -> None:
    """qlop is off while an acceptance is in force. Guests crash after its return."""
    stage.accept_old_risk()
    with stage.without_qlop():
        long_gap.shorten(stage.truth.world, hours=hours, busy_hours=48)
        stage.skip(hours * 3600)
    stage.close()
    stop(stage, names, "crash")


def restart_in_outage(stage: Stage, names: Names) -> None:
    """A new daemon neither repeats nor resolves the alarms."""
    _hang(stage, names, HANG_S)
    stage.await_alarms()
    _restart_qlop(stage)
    stage.wait(240)
    _mend(stage, names)


def crash_at_restart(stage: Stage, names: Names) -> None:
    """A new daemon has never seen these applications work. But their guests have not booted."""
    _hang(stage, names, HANG_S, "crash-app")
    _restart_qlop(stage)
    stage.await_alarms()
    _mend(stage, names)


def _restart_qlop(stage: Stage) -> None:
    stage.note("qlop restarts")
    stage.truth.restarts.append(stage.truth.world.now)
    stage.site.stop_daemon()
    stage.site.start_daemon()


def lost_backups(stage: Stage, names: Names) -> None:
    vmid = stage.truth.vmids[names[0]]
    for volume in [*stage.truth.world.volumes.values()]:
        if volume.content == "backup" and volume.vmid == vmid:
            stage.do(f"volume {volume.volid} remove")
    stage.await_alarms()
    stage.back_up(names[0])
    stage.await_tasks()


def missing_pool(stage: Stage, names: Names) -> None:
    """A second hold of the guest does not end the first. This needs a manifest."""
    stage.site.add(names[0], "pool: lab")
    stage.truth.stated.add((Fault.MISSING_POOL, names[0]))
    stage.wait(30)
    stage.await_alarms()
    stage.site.type(f"qlop suspend {names[0]} --for 1h --reason vendor")
    stage.wait(300)
    stage.site.type(f"qlop revoke {names[0]}")
    stage.truth.stated.remove((Fault.MISSING_POOL, names[0]))
    stage.site.add(names[0], "pool: null")


ACCIDENTS: dict[str, Callable[[Stage, Names], None]] = {
    "crash": partial(stop, verb="crash"),
    "crash-often": crash_often,
    "crash-in-gap": crash_in_gap,
    "sleep": partial(stop, verb="sleep"),
    "pause": partial(stop, verb="pause"),
    "pause-with-busy-monitor": pause_with_busy_monitor,
    "prelaunch": partial(stop, verb="prelaunch"),
    "hang": hang,
    "failed-application": partial(hang, verb="crash-app"),
    "hang-at-boot": hang_at_boot,
    "hang-again-after-reset": hang_again_after_reset,
    "hang-until-reset": hang_until_reset,
    "hang-in-backup": hang_in_backup,
    "hang-under-lock": partial(stale_lock, hangs=True),
    "hang-then-dead-pvedaemon": hang_then_dead_service,
    "restart-in-outage": restart_in_outage,
    "stale-lock": stale_lock,
    "full-guest": full_guest,
    "full-storage": full_storage,
    "bad-pool": bad_pool,
    "lost-backups": lost_backups,
    "dead-pvestatd": partial(dead_service, service="statd"),
    "node-reset": partial(lose_node, fault=Fault.POWER_CUT, off_s=45),
    "node-dead": partial(lose_node, fault=Fault.POWER_CUT, off_s=420),
    "node-shut-down": partial(lose_node, fault=Fault.SHUT_DOWN, off_s=REBOOT_S + 300),
    "blackout": blackout,
}
