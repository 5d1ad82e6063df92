"""Run programs, and read and write files, through the guest agent.

It follows ``PVE/API2/Qemu/Agent.pm`` (qemu-server) and QEMU's ``qga/commands.c``. The API server
closes the connection if an answer has characters that Latin-1 lacks. The error about a missing
program has such characters: curly quotes.
"""

import base64
import re

from pvesim.core.call import Call, Handlers
from pvesim.core.state import Guest, Process, Run
from pvesim.guests import files, power
from pvesim.messages import ApiError, Row
from pvesim.outside import Json
from pvesim.qemu import agent
from pvesim.shell import interpreter, programs
from pvesim.shell.session import EndlessLoop, Killed, Session, Streams

_MIB = 1024**2
_OUTPUT_MAX = 16 * _MIB
"""The maximum output of a program that the agent keeps (``GUEST_EXEC_MAX_OUTPUT``)."""

_MOMENT_S = 0.01
"""A program that takes less time has ended at the first ``exec-status``."""

_READ_MAX = 16 * _MIB
"""``MAX_READ_SIZE`` of the API."""

_MODULE = "/usr/share/perl5/PVE/API2/Qemu/Agent.pm"


def _reach(call: Call, command: str) -> tuple[Guest, Run]:
    """Return the guest with its process, if its agent accepts ``command``."""
    guest, run = agent.reach(call)
    if text := agent.refusal(run, command, power.installed(call.world, guest)):
        raise ApiError(f"Agent error: {text}")
    return guest, run


def _bytes(text: str) -> bytes:
    """Return text as bytes for ``encode_base64``: one byte for each character."""
    try:
        return text.encode("latin-1")
    except UnicodeEncodeError as error:
        raise ApiError(f"Wide character in subroutine entry at {_MODULE} line 639.") from error


def execute(call: Call) -> Json:
    """Answer ``POST …/agent/exec``. The program runs in the background."""
    call.guest()
    stdin = _bytes(call.text("input-data"))
    guest, run = _reach(call, "exec")
    words = [word.encode().decode("latin-1") for word in call.items("command") or [""]]
    pid, run.next_pid = run.next_pid, run.next_pid + 2
    not_installed = ApiError("Broken pipe", status=596, delay_s=5.0, empty=True)
    if system := call.world.real_system(guest):
        if not system.start(pid, call.items("command") or [""], stdin):
            raise not_installed
        return {"pid": pid}
    session = Session(world=call.world, guest=guest, pid=pid)
    if not programs.is_installed(session, words[0]):
        raise not_installed
    streams = Streams(stdin.decode("latin-1"))
    try:
        with session.ahead():
            status = interpreter.run(session, words, streams)
    except Killed as death:
        status = -death.signal
    except EndlessLoop:
        status, session.seconds = 0, float("inf")
    written = len(streams.out) + len(streams.err)
    seconds = session.seconds + written / _MIB * call.world.spec.timing.agent_s_per_mib
    run.processes[pid] = Process(
        out=bytes(streams.out),
        err=bytes(streams.err),
        status=status,
        until=call.world.now + seconds,
    )
    return {"pid": pid}


def exec_status(call: Call) -> Json:
    """Answer ``GET …/agent/exec-status``. A finished process has a result only once."""
    guest, run = _reach(call, "exec-status")
    software, pid = power.installed(call.world, guest), call.number("pid")
    if system := call.world.real_system(guest):
        system.collect(pid)
    process = run.processes.get(pid)
    if process is None:
        # The message of newer agents lacks the number.
        what = "PID ld does not exist" if software.has_new_agent else "Invalid parameter 'pid'"
        raise ApiError(f"Agent error: {what}")
    if call.world.now + _MOMENT_S < process.until:
        return {"exited": 0}
    del run.processes[pid]
    row: Row = {"exited": 1}
    row["signal" if process.status < 0 else "exitcode"] = abs(process.status)
    for name, data in (("out", process.out), ("err", process.err)):
        if data:
            row[f"{name}-data"] = data[:_OUTPUT_MAX].decode("latin-1")
            is_cut = len(data) > _OUTPUT_MAX
            if is_cut or not software.has_new_agent:
                row[f"{name}-truncated"] = int(is_cut)
    return row


def file_write(call: Call) -> Json:
    """Answer ``POST …/agent/file-write``."""
    call.guest()
    content, is_plain = call.params["content"], call.text("encode", "1") == "1"
    data = _bytes(content) if is_plain else b""
    guest, _ = _reach(call, "file-open")
    path = call.params["file"]
    try:
        files.write(call.world, guest, path, b"")
        files.write(call.world, guest, path, data if is_plain else _decoded(content))
    except OSError as error:
        raise ApiError(
            f"Agent error: failed to open file '{path}' (mode: 'wb'): {error.strerror}"
        ) from error
    return None


def _decoded(content: str) -> bytes:
    """Decode base64 text, or refuse it with the error of the agent."""
    if re.fullmatch(r"[A-Za-z0-9+/=\n]*", content) is None:
        raise ApiError("Agent error: Base64 data contains invalid characters")
    plain = re.sub("[=\n]", "", content)
    plain = plain[: len(plain) - (len(plain) % 4 == 1)]  # A lone character says nothing.
    return base64.b64decode(plain + "=" * (-len(plain) % 4))


def file_read(call: Call) -> Json:
    """Answer ``GET …/agent/file-read``. The agent is busy until all is read."""
    guest, run = _reach(call, "file-open")
    path, world = call.params["file"], call.world
    try:
        content = files.read(world, guest, path)
    except IsADirectoryError as error:
        raise ApiError(f"Agent error: failed to read file: {error.strerror}") from error
    except OSError as error:
        raise ApiError(
            f"Agent error: failed to open file '{path}' (mode: 'r'): {error.strerror}"
        ) from error
    offset, count = call.number("offset"), call.number("count", _READ_MAX)
    read = content[offset : offset + count]
    seconds = len(read) / _MIB * world.spec.timing.agent_s_per_mib
    call.delay_s += seconds
    run.agent_busy_until = world.now + seconds
    text = read.decode("latin-1")
    if call.text("decode", "1") == "0":  # Each mebibyte is encoded by itself.
        chunks = (read[at : at + _MIB] for at in range(0, len(read), _MIB))
        text = "".join(base64.b64encode(chunk).decode() for chunk in chunks)
    row: Row = {"content": text, "bytes-read": len(read)}
    if offset + count <= len(content):  # The end was not seen, not even if nothing is behind.
        row["truncated"] = 1
    return row


def set_password(call: Call) -> Json:
    """Answer ``POST …/agent/set-user-password``."""
    call.guest()
    _bytes(call.params["password"])
    guest, _ = _reach(call, "set-user-password")
    if "chpasswd" in power.installed(call.world, guest).missing:
        raise ApiError("Agent error: cannot find 'passwd' program in PATH")
    if call.params["username"] not in {"root", "debian", guest.config.get("ciuser")}:
        raise ApiError("Agent error: child process has failed to set user password")
    return {"result": {}}


HANDLERS: Handlers = {
    f"POST {agent.BASE}/exec": execute,
    f"GET {agent.BASE}/exec-status": exec_status,
    f"POST {agent.BASE}/file-write": file_write,
    f"GET {agent.BASE}/file-read": file_read,
    f"POST {agent.BASE}/set-user-password": set_password,
}
