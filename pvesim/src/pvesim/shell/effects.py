"""Apply the effects of programs to their guest: write files, power off, reboot, panic."""

from pvesim.guests import files, power
from pvesim.shell.session import Session

_SYSRQ = "/proc/sysrq-trigger"
_NOWHERE = ("/dev/null", "/dev/console", "/dev/kmsg", "/proc/sys/")

_FLUSH_S = 0.5
"""Time from the command ``poweroff`` until the machine is off."""


def check_writable(session: Session, path: str) -> None:
    """Refuse to write to an invalid path.

    Raises:
        OSError: the path is a directory, or its directory is missing.
    """
    if path != _SYSRQ and not path.startswith(_NOWHERE):
        files.check_writable(session.world, session.guest, path)


def save(session: Session, path: str, content: bytes, *, appends: bool = False) -> None:
    """Write a file, or send a command to the kernel (``echo c > /proc/sysrq-trigger``)."""
    if path == _SYSRQ:
        _order(session, content[:1])
    elif not path.startswith(_NOWHERE):
        before = b""
        if appends and path in power.installed(session.world, session.guest).files:
            before = files.read(session.world, session.guest, path)
        session.carry(len(content))
        files.write(session.world, session.guest, path, before + content)


def _order(session: Session, letter: bytes) -> None:
    match letter:
        case b"c":
            session.later(lambda: power.hang(session.world, session.guest))
        case b"b":
            reboot(session)
        case b"o":
            power_off(session)
        case _:
            pass


def power_off(session: Session) -> None:
    """Power off the guest from inside."""
    session.ends_system = True
    session.later(lambda: power.kill(session.world, session.guest), after_s=_FLUSH_S)


def reboot(session: Session) -> None:
    """Reboot the guest from inside. Its process continues to run."""
    session.ends_system = True
    boot_s = session.world.spec.timing.boot_s / 2
    session.later(
        lambda: power.restart_system(session.world, session.guest, boot_s=boot_s),
        after_s=_FLUSH_S,
    )


def start_agent(session: Session) -> None:
    """Start the guest agent, if it does not run."""
    run = session.guest.run
    if run is not None and not run.has_agent:
        session.later(lambda: setattr(run, "has_agent", True))


def stop_agent(session: Session) -> None:
    """Stop the guest agent until the next boot."""

    def stop() -> None:
        if session.guest.run is not None:
            session.guest.run.has_agent = False

    session.later(stop, after_s=_FLUSH_S)
