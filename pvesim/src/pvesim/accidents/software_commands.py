"""Run commands such as ``guest VMID hang-app``: software in a guest hangs, fails or recovers."""

from dataclasses import replace
from ipaddress import ip_address

from pvesim.core.engine import World
from pvesim.core.software import App, Unit, UnitState
from pvesim.core.state import HALTS, Guest, Kind, Run
from pvesim.guests import files, power, units
from pvesim.messages import ScriptError
from pvesim.qemu import agent
from pvesim.shell import packages

HELP = """\
guest VMID hang                                  the kernel hangs until the guest is reset
guest VMID hang-at-boot                          the kernel hangs in the guest's next boot
guest VMID sleep                                 the VM suspends itself to RAM; a resume wakes it
guest VMID pause | prelaunch                     QEMU waits in this state without a task, until a resume
guest VMID monitor busy | free                   QEMU does not tell its state: PVE lists it as running
guest VMID backup stall | fail | flow            backups of the guest make no progress, fail, or work
guest VMID halt io-error | internal-error        QEMU halts the VM, and a resume does not help
guest VMID hang-app [UNIT | http PORT]           a service hangs until it is started again
guest VMID crash-app [UNIT | http PORT]          a service fails and stops listening
guest VMID recover                               everything in the guest works again
guest VMID unit NAME [PORT[/PROTOCOL]…]          install a systemd service with these ports
guest VMID updates PACKAGE…                      apt-get finds newer versions of these packages
guest VMID bad-update down | wrong | hung [UNIT] the next upgrade by apt-get breaks a service
guest VMID agent hang | answer                   the guest agent stops answering, or answers again
guest VMID agent block | allow                   the agent refuses programs and files, as in RHEL
guest VMID acpi deaf | listen                    the guest ignores shutdown requests, or not
guest VMID slow-shutdown SECONDS                 each shutdown takes so long, even if its task times out
guest VMID app ok | slow | wrong | hung | down   how the guest's services answer, also after restarts
guest VMID app needs KEY=VALUE                   the services fail without this option
guest VMID load cpu | memory | disk PERCENT      use this much; above 95% of its memory a VM swaps
guest VMID load /PATH PERCENT                    give a VM another file system, which is so full
guest VMID address 127.A.B.C PORT…               a real address at which the guest answers
"""

VERBS = frozenset(
    (
        "hang",
        "hang-at-boot",
        "sleep",
        "pause",
        "prelaunch",
        "monitor",
        "backup",
        "halt",
        "hang-app",
        "crash-app",
        "recover",
        "unit",
        "agent",
        "acpi",
        "slow-shutdown",
        "app",
        "address",
        "load",
        "updates",
        "bad-update",
    )
)


def command(world: World, guest: Guest, verb: str, words: list[str]) -> str:
    """Run ``guest VMID VERB …`` and return a message.

    Raises:
        ScriptError: the guest is not running, or has no such service.
        ValueError: the arguments are invalid.
    """
    match verb:
        case "hang" | "halt" | "sleep" | "pause" | "prelaunch":
            return _stand_still(world, guest, verb, words)
        case "hang-app" | "crash-app":
            unit = named_unit(world, guest, words)
            state = UnitState.HUNG if verb == "hang-app" else UnitState.FAILED
            _running(guest).units[unit.name] = state
            return f"guest {guest.vmid}: {unit.name} {'hangs' if verb == 'hang-app' else 'failed'}"
        case "recover":
            return _recover(world, guest)
        case "unit":
            unit = units.described(words[0], words[1:])
            install(world, guest, unit)
            return f"guest {guest.vmid} has {unit.name}"
        case "updates":
            files.write(world, guest, packages.UPDATES, " ".join(words).encode())
            return f"guest {guest.vmid} can update {', '.join(words)}"
        case "bad-update":
            return _offer_bad_update(world, guest, App(words[0]), words[1:])
        case "agent" if words[0] in {"block", "allow"}:
            if world.real_system(guest):
                raise ScriptError(f"the agent of the real guest {guest.vmid} has no settings")
            files.make_directory(world, guest, agent.SETTINGS.rpartition("/")[0])
            settings = agent.RHEL_SETTINGS if words[0] == "block" else b"FILTER_RPC_ARGS=\n"
            files.write(world, guest, agent.SETTINGS, settings)
            return f"guest {guest.vmid}: the agent {words[0]}s programs and files"
        case "load":
            return _set_load(guest, words[0], float(words[1].rstrip("%")))
        case "app":
            return _set_app(world, guest, words)
        case _:
            world.changed(guest)
            return _set_condition(guest, verb, words)


def _running(guest: Guest) -> Run:
    if guest.run is None:
        raise ScriptError(f"guest {guest.vmid} is not running")
    return guest.run


def named_unit(world: World, guest: Guest, words: list[str]) -> Unit:
    """Return the service of ``UNIT``, ``PORT`` or ``http PORT``. Without words: the first service."""
    word = words[-1] if words else ""
    if word.isdigit() or not word:
        found = units.listening(world, guest, int(word) if word else None)
    else:
        found = units.find(world, guest, word)
    if found is None:
        known = ", ".join(unit.name for unit in units.all_of(world, guest))
        raise ScriptError(f"guest {guest.vmid} has no service '{word}'. Services: {known}")
    return found


def install(world: World, guest: Guest, *installed: Unit) -> None:
    """Add services to a guest, or change them."""
    try:
        for unit in installed:
            units.install(world, guest, unit)
    except LookupError as error:
        raise ScriptError(str(error)) from error


def _offer_bad_update(world: World, guest: Guest, app: App, words: list[str]) -> str:
    unit = named_unit(world, guest, words)
    if not power.installed(world, guest).files.get(packages.UPDATES):
        files.write(world, guest, packages.UPDATES, b"openssl")
    files.write(world, guest, packages.DAMAGE, f"{unit.name} {app.value}".encode())
    return f"guest {guest.vmid}: after its next upgrade, {unit.name} is {app.value}"


def _set_app(world: World, guest: Guest, words: list[str]) -> str:
    changed = {"needs": words[1]} if words[0] == "needs" else {"app": App(words[0])}
    found = power.installed(world, guest).units
    install(world, guest, *(replace(unit, **changed) for unit in found))
    if words[0] == "needs":
        return f"guest {guest.vmid}: its application needs {words[1]}"
    return f"guest {guest.vmid}: its application is {words[0]}"


def _set_load(guest: Guest, resource: str, percent: float) -> str:
    is_known = resource in {"cpu", "memory", "disk"} or resource.startswith("/")
    if not is_known or not 0 <= percent <= 100:
        raise ScriptError("guest VMID load cpu | memory | disk PERCENT, from 0 to 100")
    _running(guest).load[resource] = percent / 100
    return f"guest {guest.vmid} uses {percent:g} % of its {resource}"


def _recover(world: World, guest: Guest) -> str:
    guest.agent_hung = guest.ignores_shutdown = guest.fails_backups = False
    guest.hangs_at_boot = guest.is_monitor_busy = guest.is_backup_stalled = False
    guest.slow_shutdown_s = 0.0
    if power.root_volume(world, guest) is not None:
        _set_app(world, guest, [App.OK.value])
    if guest.run is not None:
        guest.run.hung = False
        guest.run.paused = "" if guest.run.paused in HALTS else guest.run.paused
        guest.run.units.clear()
        guest.run.connect_errors.clear()
        guest.run.load.clear()
        power.go_on(world, guest.run)
        world.changed(guest)
    return f"guest {guest.vmid} works again"


def _stand_still(world: World, guest: Guest, verb: str, words: list[str]) -> str:
    run = _running(guest)
    if verb == "hang":
        power.hang(world, guest)
        return f"guest {guest.vmid} hangs"
    if verb != "halt":
        return _pause(world, guest, verb)
    halt = words[0]
    if halt not in HALTS:
        raise ValueError(f"write {' or '.join(sorted(HALTS))}")
    run.paused, run.work = halt, run.work.stopped(world.now)
    world.changed(guest)
    return f"guest {guest.vmid} is halted: {halt}"


def _pause(world: World, guest: Guest, verb: str) -> str:
    if guest.kind is not Kind.QEMU:
        raise ScriptError(f"guest {guest.vmid} is a container. Only a VM has this state.")
    run = _running(guest)
    if verb == "prelaunch":  # A new process that has not booted yet.
        power.kill(world, guest)
        run = power.launch(world, guest)
    run.paused = {"sleep": "suspended", "pause": "paused", "prelaunch": "prelaunch"}[verb]
    run.work = run.work.stopped(world.now)
    world.changed(guest)
    return f"guest {guest.vmid} is in the state {run.paused}"


def _set_condition(guest: Guest, verb: str, words: list[str]) -> str:
    if verb == "hang-at-boot":
        guest.hangs_at_boot = True
        return f"guest {guest.vmid} will hang in its next boot"
    if verb == "monitor":
        guest.is_monitor_busy = {"busy": True, "free": False}[words[0]]
        return f"guest {guest.vmid}: the monitor of QEMU is {words[0]}"
    if verb == "backup":
        guest.is_backup_stalled = {"stall": True, "fail": False, "flow": False}[words[0]]
        guest.fails_backups = words[0] == "fail"
        return f"guest {guest.vmid}: its backups {words[0]}"
    if verb == "agent":
        guest.agent_hung = words[0] == "hang"
        return f"guest {guest.vmid}: the agent {'hangs' if guest.agent_hung else 'answers'}"
    if verb == "acpi":
        guest.ignores_shutdown = words[0] == "deaf"
        how = "ignored" if guest.ignores_shutdown else "obeyed"
        return f"guest {guest.vmid}: shutdown requests are {how}"
    if verb == "slow-shutdown":
        if not 0 <= (seconds := float(words[0])) < float("inf"):
            raise ValueError("write the seconds, or 0 for the usual time")
        guest.slow_shutdown_s = seconds
        needed = f"{seconds:g} s" if seconds else "the usual time"
        return f"guest {guest.vmid}: a shutdown takes {needed}"
    if not ip_address(words[0]).is_loopback:
        raise ValueError(f"{words[0]} is not on the loopback network (127.A.B.C)")
    guest.address, guest.ports = words[0], tuple(int(port) for port in words[1:])
    return f"guest {guest.vmid} answers at {words[0]}, on ports {' '.join(words[1:])}"
