"""Shift the clock of this Python process, and refuse its connections to other machines.

Each call reads the environment again, because forked processes get that of their test.
"""

import ctypes
import datetime as dt
import errno
import gc
import os
import socket
import time

OFFSET = "SANDBOX_CLOCK_OFFSET"
"""The variable with the seconds that are added to the machine's time."""
MACHINE_OFFSET = "SANDBOX_MACHINE_OFFSET"
"""The variable with the seconds by which a new Python takes the machine's own clock to be ahead."""
PACED = "SANDBOX_PACED_CLOCK"
"""The variable with the file of a paced clock. A new Python takes it for the machine's clock."""
NETWORK = "SANDBOX_NETWORK"
"""The variable with the id of the guarded network. Networks that tests create have other ids."""
REPORT = "SANDBOX_REPORT"
"""The variable with the file that gets a line for each refusal."""

_SO_NETNS_COOKIE = 71
_X509_V_FLAG_NO_CHECK_TIME = 0x200000
_LOOPBACK = ("", "localhost", "0.0.0.0", "::", "::1")


def install() -> None:
    if hasattr(time, "machine_time"):
        return
    _shift_clock()
    if MACHINE_OFFSET in os.environ:
        _shift_machine(float(os.environ[MACHINE_OFFSET]))
    for name in ("connect", "connect_ex", "sendto", "sendmsg"):
        _guard_socket(name)
    _guard_resolver()


def _shift_clock() -> None:
    time.machine_time = time.time

    def seconds() -> float:
        return time.machine_time() + float(os.environ.get(OFFSET, "0"))

    def now(cls, tz=None):
        return cls.fromtimestamp(seconds(), tz)

    time.time = seconds
    time.time_ns = lambda: int(seconds() * 1e9)
    # The class is written in C, so it refuses an assignment.
    gc.get_referents(dt.datetime.__dict__)[0]["now"] = classmethod(now)
    ctypes.pythonapi.PyType_Modified(ctypes.py_object(dt.datetime))


def _shift_machine(offset_s: float) -> None:
    """Move to another date. OpenSSL keeps the real one, so it checks certificates without dates."""
    import ssl

    real_time = time.machine_time
    time.machine_time = lambda: real_time() + offset_s

    def without_dates(wrap):
        def wrapped(context, *arguments, **named):
            context.verify_flags = int(context.verify_flags) | _X509_V_FLAG_NO_CHECK_TIME
            return wrap(context, *arguments, **named)

        return wrapped

    ssl.SSLContext.wrap_socket = without_dates(ssl.SSLContext.wrap_socket)
    ssl.SSLContext.wrap_bio = without_dates(ssl.SSLContext.wrap_bio)


def network_of(one: socket.socket | None = None) -> str:
    """Return the id of the network of a socket, by default that of this thread."""
    if one is None:
        with socket.socket(socket.AF_UNIX) as new:
            return network_of(new)
    try:
        return one.getsockopt(socket.SOL_SOCKET, _SO_NETNS_COOKIE, 8).hex()
    except OSError:  # before Linux 5.14
        return os.readlink("/proc/thread-self/ns/net")  # noqa: PTH115


def _is_number(host: str) -> bool:
    return ":" in host or not host.strip("0123456789.")


def _is_refused(host: str, text: str, one: socket.socket | None = None) -> bool:
    is_loopback = _is_number(host) and host.removeprefix("::ffff:").startswith("127.")
    if is_loopback or host in _LOOPBACK or network_of(one) != os.environ.get(NETWORK):
        return False
    if os.access(os.environ.get(REPORT, ""), os.W_OK):
        with open(os.environ[REPORT], "a") as report:  # noqa: PTH123
            report.write(f"{text}\n")
    return True


def _text(host: object) -> str:
    return host.decode(errors="replace") if isinstance(host, bytes) else str(host or "")


def _guard_socket(name: str) -> None:
    original = getattr(socket.socket, name)

    def guarded(self, *arguments):
        address = arguments[-1] if name != "sendmsg" or len(arguments) == 4 else None
        if self.family in (socket.AF_INET, socket.AF_INET6) and isinstance(address, tuple):
            host = _text(address[0])
            if _is_refused(host, f"{name} {host}:{address[1]}", self):
                if name == "connect_ex":
                    return errno.ENETUNREACH
                raise OSError(errno.ENETUNREACH, os.strerror(errno.ENETUNREACH))
        return original(self, *arguments)

    setattr(socket.socket, name, guarded)


def _guard_resolver() -> None:
    original = socket.getaddrinfo

    def guarded(host, *arguments, **named):
        name = _text(host)
        if isinstance(host, str):
            host.encode("idna")  # An invalid name raises its usual error.
        if not _is_number(name) and _is_refused(name, f"look up {name}"):
            raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
        return original(host, *arguments, **named)

    socket.getaddrinfo = guarded
