"""Simulate the administration of HAProxy: the check of its keywords, and servers on its socket.

A server is up if its guest passes the check of the configuration. Only requests from the guest
itself pass through it: without TLS or a WAF, and with only the refusals that have no condition.
"""

import re

from pvesim.core.software import Haproxy, HaproxyServer, UnitState
from pvesim.guests import applications, files, units
from pvesim.shell import text_programs
from pvesim.shell.session import Session, Streams

_CONFIG = "/etc/haproxy/haproxy.cfg"
_KEYWORD = re.compile(
    r"#.*|global|defaults|frontend|backend|listen|acl|balance|bind|chroot|compression|cookie|group"
    r"|localpeer|peers?|table"
    r"|maxconn|mode|monitor|no|option|retries|server|stats|timeout|user|log|\w+[-_].+"
)
_SET = re.compile(r"set server (\S+) (?:addr (\S+) port (\d+)|state (\w+))")
_TARGET = re.compile(r"(?:TCP|OPENSSL):127\.0\.0\.1:(\d+)")
_REFUSAL = re.compile(
    r"^  (?:http-request deny(?: deny_status (\d+))?|tcp-request content (reject))$", re.MULTILINE
)


def haproxy(session: Session, words: list[str], streams: Streams) -> int:
    """Check a configuration: ``haproxy -c -f FILE``."""
    text, status = text_programs.inputs(session, words[-1:], streams, "haproxy")
    for number, line in enumerate(text.splitlines(), start=1):
        if line.strip() and not _KEYWORD.fullmatch(word := line.split()[0]):
            place = f"parsing [{words[-1]}:{number}]"
            streams.complain(f"[ALERT]    (1) : config : {place} : unknown keyword '{word}'")
            status = 1
    return status


def socat(session: Session, words: list[str], streams: Streams) -> int:
    """Send the input to the socket of HAProxy, or to one of its ports."""
    process = _process(session)
    if process is None:
        streams.complain("socat: E connect(): Connection refused")
        return 1
    if target := _TARGET.search(" ".join(words)):
        return _request(session, process, int(target[1]), streams)
    for command in re.split("[;\n]", streams.stdin):
        if command == "show info":
            streams.write(f"Pid: {process.pid}\n\n")
        elif command.startswith("show stat"):
            rows = "".join(_row(session, *item) for item in process.servers.items())
            streams.write(f"# pxname,svname,scur,status,lastchg,addr,stot\n{rows}\n")
        elif command.startswith("show table "):
            streams.write(f"# table: {command.split()[-1]}, type: ip, size:20480, used:0\n\n")
        elif command.startswith("show ssl cert "):
            dates = "notBefore: Jan  1 00:00:00 2020 GMT\nnotAfter: Jan  1 00:00:00 2099 GMT"
            streams.write(f"Filename: {command.split()[-1]}\n{dates}\n\n")
        elif (change := _SET.fullmatch(command)) and (server := process.servers.get(change[1])):
            if change[4]:
                server.is_enabled = change[4] == "ready"
            else:
                server.address, server.port = change[2], int(change[3])
    return 0


def _request(session: Session, process: Haproxy, port: int, streams: Streams) -> int:
    """Pass the input through a frontend, and write the head of the answer."""
    frontend = _section(process, f"frontend port.{port}")
    if not frontend:
        streams.complain("socat: E connect(): Connection refused")
        return 1
    host = re.search(r"^Host: (\S+)", streams.stdin, re.MULTILINE)
    condition = rf"(?:TRUE|.* -i {re.escape(host[1]) if host else ''} )"
    chosen = re.search(
        rf"default_backend (\S+)|use_backend (\S+)\.writes if {condition}", frontend
    )
    name = chosen[1] or chosen[2] if chosen else ""
    backend = _section(process, f"backend {name}")
    own = (one for key, one in process.servers.items() if key.startswith(f"{name}/replica-"))
    usable = [one for one in own if one.is_enabled and _passes(session, one)]
    if refusal := _REFUSAL.search(backend):
        streams.write("" if refusal[2] else f"HTTP/1.1 {refusal[1] or 403}\r\n\r\n")
    elif not usable:
        streams.write("HTTP/1.1 503\r\n\r\n" if host else "")
    else:
        server = min(usable, key=lambda one: one.connections)
        server.connections += 1
        if host:
            _answer(session, server, backend, streams)
    return 0


def _answer(session: Session, server: HaproxyServer, backend: str, streams: Streams) -> None:
    guest = applications.reached_from(session.world, session.guest, server.address)
    answer = applications.serves(session.world, guest, server.port) if guest else None
    if answer is None or answer.status is None or answer.delay_s:
        session.seconds += applications.SLOW_S
        return
    added = re.findall(r"http-response set-header (\S+) (\S+)", backend)
    headers = "".join(f"{name}: {value}\r\n" for name, value in added)
    streams.write(f"HTTP/1.1 {answer.status}\r\n{headers}\r\n")


def _section(process: Haproxy, title: str) -> str:
    return process.config.partition(f"\n{title}\n")[2].partition("\n\n")[0]


def _process(session: Session) -> Haproxy | None:
    """Return the running HAProxy. After each start, it reads its files."""
    run, unit = session.guest.run, units.find(session.world, session.guest, "haproxy")
    if run is None or unit is None or units.state(session.guest, unit) is not UnitState.ACTIVE:
        return None
    config = _text(session, _CONFIG)
    if run.haproxy is None and "stats socket" in config:
        run.haproxy = Haproxy(pid=run.next_pid, servers=_servers(session, config), config=config)
        run.next_pid += 1
    return run.haproxy


def _servers(session: Session, config: str) -> dict[str, HaproxyServer]:
    servers: dict[str, HaproxyServer] = {}
    backend = state = ""
    check: list[list[str]] = []
    for line in config.splitlines():
        match line.split():
            case ["backend", name]:
                backend, check = name, []
            case ["http-check", *words]:
                check.append(words)
            case ["server-state-file", path]:
                state = _text(session, path)
            case ["server-template", prefix, count, *options]:
                steps = _steps(check, _port_in(options)) if "check" in options else ()
                for index in range(1, int(count) + 1):
                    servers[f"{backend}/{prefix}{index}"] = HaproxyServer(steps=steps)
            case _:
                pass
    for row in map(str.split, state.splitlines()[1:]):
        if server := servers.get(f"{row[1]}/{row[3]}"):
            server.address, server.port, server.is_enabled = row[4], int(row[18]), True
    return servers


def _steps(check: list[list[str]], check_port: int) -> tuple[tuple[int, bool], ...]:
    """Return the connections of a check. A port in a rule wins over that of the server line."""
    steps = [] if check and check[0][:1] == ["connect"] else [(check_port, False)]
    for words in check:
        if words[:1] == ["connect"]:
            steps.append((_port_in(words) or check_port, False))
        elif words[:1] == ["send"]:
            steps[-1] = steps[-1][0], True
    return tuple(steps)


def _port_in(words: list[str]) -> int:
    found = re.search(r"\bport ([0-9]{1,5})\b", " ".join(words))
    return int(found[1]) if found else 0


def _passes(session: Session, server: HaproxyServer) -> bool:
    guest = applications.reached_from(session.world, session.guest, server.address)
    for port, has_request in server.steps:
        answer = applications.serves(session.world, guest, port or server.port) if guest else None
        if answer is None or not answer.connects:
            return False
        if has_request and answer != applications.Served(status=200):
            return False
    return True


def _row(session: Session, name: str, server: HaproxyServer) -> str:
    world, status = session.world, "MAINT"
    if server.is_enabled:
        status = ("UP" if _passes(session, server) else "DOWN") if server.steps else "no check"
    if status != server.status:
        server.status, server.since = status, world.now
    age = int(world.now - server.since)
    return f"{name.replace('/', ',')},0,{status},{age},{server.address}:{server.port},{server.connections}\n"


def _text(session: Session, path: str) -> str:
    try:
        return files.read(session.world, session.guest, path).decode("latin-1")
    except OSError:
        return ""
