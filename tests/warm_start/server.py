"""Import a program once, and fork it for each client. End when the standard input is closed.

server.py DIRECTORY LISTENING_DESCRIPTOR MODULES...

The first module with a ``main`` is the program.
"""

import atexit
import contextlib
import ctypes
import fcntl
import gc
import importlib
import marshal
import os
import select
import signal
import socket
import sys
import time
from pathlib import Path

from tests.warm_start.client import DESCRIPTORS_MAX, NETWORK

_PIDFD_OPEN = 434
"""The system call. Portable builds of Python lack ``os.pidfd_open``."""


def main() -> None:
    directory, descriptor, *modules = sys.argv[1:]
    if sys.stdin in select.select([int(descriptor), sys.stdin], [], [])[0]:
        os._exit(0)  # No test has needed this program.
    codes: list[object] = []
    atexit.register(_exit_at_once, codes)  # The first handler runs last.
    gc.disable()
    imported = [importlib.import_module(name) for name in modules]
    program = next(one for one in imported if hasattr(one, "main"))
    sys.executable = f"{directory}/python"
    signal.signal(signal.SIGINT, signal.default_int_handler)  # A background job ignores it.
    gc.freeze()
    gc.enable()
    with socket.socket(fileno=int(descriptor)) as listener:
        client = _next_client(listener)
    with client:
        request, descriptors, _, _ = socket.recv_fds(client, 2**18, DESCRIPTORS_MAX)
        if not request:  # The client was killed.
            os._exit(0)
        if pid := os.fork():
            _supervise(pid, client)
            os._exit(0)
    _enter_network(descriptors.pop(0))
    _take_over(request, descriptors)
    try:
        program.main()
    except SystemExit as end:
        codes.append(end.code or 0)
        raise
    codes.append(0)


def _exit_at_once(codes: list[object]) -> None:
    """End without taking the modules apart. That would copy all memory that the server shares."""
    if codes and isinstance(codes[0], int):
        with contextlib.suppress(OSError, ValueError):  # Python reports this in its usual way.
            sys.stdout.flush()
            sys.stderr.flush()
            os._exit(codes[0])


def _next_client(listener: socket.socket) -> socket.socket:
    """Return each connection in a new process."""
    signal.signal(signal.SIGCHLD, _reap)
    while listener in select.select([listener, sys.stdin], [], [])[0]:
        client, _ = listener.accept()
        if os.fork() == 0:
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            return client
        client.close()
    os._exit(0)


def _reap(*_: object) -> None:
    """Wait for ended children, so that their CPU time counts for the tests."""
    with contextlib.suppress(ChildProcessError):
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass


def _supervise(pid: int, client: socket.socket) -> None:
    """Send the client's signals to the process, and its exit code to the client."""
    ended = ctypes.CDLL(None).syscall(_PIDFD_OPEN, pid, 0)
    assert ended >= 0, "pidfd_open has failed"
    while ended not in select.select([client.fileno(), ended], [], [])[0]:
        number = client.recv(1)
        os.kill(pid, number[0] if number else signal.SIGKILL)
        if not number:
            break
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    with contextlib.suppress(BrokenPipeError):
        client.send(b"%d" % code)


def _enter_network(namespace: int) -> None:
    if not os.path.samestat(os.fstat(namespace), Path(NETWORK).stat()):
        os.setns(namespace)
    os.close(namespace)


def _take_over(request: bytes, descriptors: list[int]) -> None:
    """Use the arguments, the environment, the directory and the open files of the client."""
    sys.argv[1:], environment, directory, umask, numbers = marshal.loads(request)
    os.environ.clear()
    os.environ.update(environment)
    time.tzset()
    os.chdir(directory)
    os.umask(umask)
    copies = [fcntl.fcntl(one, fcntl.F_DUPFD, max(numbers) + 1) for one in descriptors]
    for descriptor in descriptors:
        os.close(descriptor)
    for copy, number in zip(copies, numbers, strict=True):
        os.dup2(copy, number)
        os.close(copy)
    # The buffering depends on whether these are terminals.
    sys.stdin, sys.stdout = os.fdopen(0, closefd=False), os.fdopen(1, "w", closefd=False)


if __name__ == "__main__":
    main()
