"""The ordinary work of a colleague in PVE's web interface. None of it is worth a message."""

from collections.abc import Callable, Iterable
from functools import partial

from pvesim.accidents import colleague
from pvesim.backup import archives
from pvesim.guests import power
from tests.laws.incidents.applications import SLOW_START_S, first_service
from tests.laws.incidents.stage import Stage
from tests.laws.incidents.truth import Fault

_STOPPED = "old-his"
_WITH_CD = "pharmacy"
_COPY = "900"
_TEMPLATE = 9000
_RESTORE_S = 200
_REBOOTS_S = (60, 75, 90)


def play(stage: Stage, job: str, name: str) -> None:
    """Do a job on a guest. Its tasks must succeed, or the silence would prove nothing."""
    stage.note(f"work: {job} of {name}")
    tasks = stage.truth.world.tasks
    earlier = set(tasks)
    stage.truth.off_on_purpose.add(name)
    JOBS_WITH_APPLICATIONS[job](stage, name)
    _finish(stage)
    stage.wait_while(lambda: not stage.truth.works(name), 120 + SLOW_START_S)
    stage.truth.off_on_purpose.remove(name)
    for upid in tasks.keys() - earlier:
        if tasks[upid].user == "budi@pve" and tasks[upid].exit != "OK":
            stage.oracle.object("failed work", f"{upid} {tasks[upid].exit}")
    stage.oracle.counts["jobs"] += 1


def try_out_guests(stage: Stage, vmids: Iterable[int]) -> None:
    """Create guests, run them for some minutes, and delete them."""
    template = stage.truth.world.guests[_TEMPLATE]
    paths = [f"/nodes/{template.node}/qemu/{vmid}" for vmid in vmids]
    for path in paths:
        newid = path.rpartition("/")[2]
        stage.call("POST", f"{colleague.path_of(template)}/clone", newid=newid, name=f"t{newid}")
        _finish(stage)
    for action in ("start", "stop", "start", "stop"):
        for path in paths:
            stage.call("POST", f"{path}/status/{action}")
        stage.wait(60)
    for path in paths:
        stage.call("DELETE", path, purge="1")
    _finish(stage)


def _finish(stage: Stage) -> None:
    stage.wait(30)  # PVE HA begins its task later.
    stage.await_tasks()


def _reboot(stage: Stage, name: str) -> None:
    stage.in_gui(name, "POST", "/status/reboot")


def _shut_down(stage: Stage, name: str) -> None:
    stage.in_gui(name, "POST", "/status/shutdown")
    stage.wait_while(lambda: stage.truth.guest(name).is_running, 120)


def _off_and_on(stage: Stage, name: str) -> None:
    _shut_down(stage, name)
    stage.wait(15)
    stage.in_gui(name, "POST", "/status/start")
    for _ in range(10):
        stage.site.ask_for_cycle()  # A cycle may fall on any moment of the start.
        stage.wait(3)


def _roll_back(stage: Stage, name: str) -> None:
    stage.in_gui(name, "POST", "/snapshot", snapname="trial")
    _finish(stage)
    stage.in_gui(name, "POST", "/snapshot/trial/rollback", start="1")
    _finish(stage)
    stage.in_gui(name, "DELETE", "/snapshot/trial")


def _migrate(stage: Stage, name: str) -> None:
    home = stage.truth.guest(name).node
    how = {"online": "1", "with-local-disks": "1"} if stage.is_vm(name) else {"restart": "1"}
    for target in ("pve3" if home == "pve2" else "pve2", home):
        stage.in_gui(name, "POST", "/migrate", target=target, **how)
        _finish(stage)
        stage.wait(30)


def _restore(stage: Stage, name: str) -> None:
    stage.back_up(name)
    _finish(stage)
    guest = stage.truth.guest(name)
    archive = archives.newest(stage.truth.world, guest.vmid)
    source = {"archive": archive.volid}
    if not stage.is_vm(name):
        storage = power.root_volume(stage.truth.world, guest).storage
        source = {"ostemplate": archive.volid, "restore": "1", "storage": storage}
    limit = str(archives.data_bytes(archive) // 1024 // _RESTORE_S)
    _shut_down(stage, name)
    path = f"/nodes/{guest.node}/{guest.kind.value}"
    stage.call("POST", path, vmid=str(guest.vmid), force="1", bwlimit=limit, **source)
    _finish(stage)
    stage.in_gui(name, "POST", "/status/start")


def _back_up(stage: Stage, name: str, mode: str) -> None:
    is_refused = mode == "stop" and stage.is_in_ha(name)
    stage.do("guest {} backup stall", name)
    stage.back_up(name, "snapshot" if is_refused else mode)
    stage.wait(150 if mode == "stop" else 30)
    stage.do("guest {} backup flow", name)


def _back_up_stopped(stage: Stage, _: str) -> None:
    stage.do("guest {} backup stall", _STOPPED)
    stage.do("guest {} monitor busy", _STOPPED)
    stage.back_up(_STOPPED)
    stage.wait(60)
    stage.do("guest {} monitor free", _STOPPED)
    stage.do("guest {} backup flow", _STOPPED)


def _clone(stage: Stage, name: str) -> None:
    stage.in_gui(name, "POST", "/snapshot", snapname="copy")
    _finish(stage)
    source = {} if stage.is_vm(name) else {"snapname": "copy"}
    stage.in_gui(name, "POST", "/clone", newid=_COPY, full="1", **source)
    _finish(stage)
    stage.in_gui(name, "DELETE", "/snapshot/copy")
    stage.wait(120)
    stage.do(f"guest {_COPY} delete purge by budi@pve")


def _write_notes(stage: Stage, name: str) -> None:
    notes = stage.truth.guest(name).config.get("description", "")
    stage.in_gui(name, "PUT", "/config", description=f"Checked by Budi.\n{notes}")


def _insert_iso(stage: Stage, _: str) -> None:
    stage.in_gui(_WITH_CD, "PUT", "/config", ide2="nas:iso/virtio-win.iso,media=cdrom")
    stage.wait(150)
    stage.in_gui(_WITH_CD, "PUT", "/config", ide2="none,media=cdrom")


def _restart_qlop(stage: Stage, _: str) -> None:
    stage.site.stop_daemon()
    stage.site.wait(60)
    stage.site.start_daemon()


def _reboot_inside(stage: Stage, name: str) -> None:
    """Each reboot begins at another moment between two checks. The application starts at once."""
    start_s = first_service(stage.truth.world, stage.truth.guest(name)).start_s
    stage.do("guest {} slow-start 0", name)
    for seconds in _REBOOTS_S:
        stage.truth.stated.add((Fault.REBOOTS, name))
        stage.do(f"guest {{}} reboot {seconds}", name)
        stage.wait(seconds)
        stage.truth.stated.remove((Fault.REBOOTS, name))
        stage.wait(SLOW_START_S + 7)
    stage.do(f"guest {{}} slow-start {start_s}", name)


JOBS: dict[str, Callable[[Stage, str], None]] = {
    "reboot": _reboot,
    "off-and-on": _off_and_on,
    "rollback": _roll_back,
    "migration": _migrate,
    "restore": _restore,
    "backup": partial(_back_up, mode="snapshot"),
    "backup-suspend": partial(_back_up, mode="suspend"),
    "backup-stop": partial(_back_up, mode="stop"),
    "backup-of-stopped-vm": _back_up_stopped,
    "clone": _clone,
    "notes": _write_notes,
    "iso": _insert_iso,
    "restart-of-qlop": _restart_qlop,
}
JOBS_WITH_APPLICATIONS = JOBS | {"reboot-inside": _reboot_inside}
