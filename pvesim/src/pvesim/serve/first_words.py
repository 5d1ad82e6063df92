"""Speak the beginning of each protocol as its server does, up to the login."""

import functools
import socket
import ssl
import struct
import tempfile
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path

from pvesim.core.software import Protocol
from pvesim.guests.connections import Accepted
from pvesim.guests.start_pages import path_of
from pvesim.http import tls

Dialogue = Callable[[socket.socket, Accepted], None]

_CHUNK_BYTES = 65536
_POSTGRES_ENCRYPTIONS = {struct.pack("!II", 8, code) for code in (80877103, 80877104)}
_LDAP_RESPONSES = {0x60: 0x61, 0x63: 0x65, 0x77: 0x78}
"""The tags of the responses to a bind, a search and an extended request."""
_SMB_DIALECTS = (0x0202, 0x0210, 0x0300, 0x0302)


def speak(client: socket.socket, accepted: Accepted) -> None:
    """Serve a connection until it ends. A server hangs up on words of another protocol.

    Raises:
        OSError: the client has gone, or its TLS is invalid.
    """
    protocol, served = accepted.protocol or Protocol.HTTP, accepted.served
    if served.status is None or served.delay_s or protocol not in _DIALOGUES:
        _listen(client)
    elif served.status == 200 or protocol in {Protocol.HTTP, Protocol.HTTPS, Protocol.TLS}:
        _DIALOGUES[protocol](client, accepted)


def _listen(client: socket.socket) -> None:
    while client.recv(_CHUNK_BYTES):
        continue


def _read(client: socket.socket, count: int) -> bytes:
    data = client.recv(count, socket.MSG_WAITALL)
    if len(data) < count:
        raise ConnectionResetError
    return data


def _http(client: socket.socket, accepted: Accepted) -> None:
    while request := client.recv(_CHUNK_BYTES):
        if accepted.protocol is not None and b" HTTP/1." not in request:
            client.sendall(b"HTTP/1.1 400 Bad Request\r\nContent-Length: 0\r\n\r\n")
            return
        asked = accepted.at(path_of(request))
        status = asked.served.status
        if status is None or asked.served.delay_s:
            _listen(client)
            return
        page = asked.page.encode() if status == 200 else b""
        head = f"HTTP/1.1 {status} \r\n{asked.headers}Content-Length: {len(page)}\r\n\r\n"
        client.sendall(head.encode() + page)


def _tls(client: socket.socket, accepted: Accepted) -> None:
    with _context(*accepted.certificate).wrap_socket(client, server_side=True) as inner:
        if accepted.protocol is Protocol.HTTPS:
            _http(inner, accepted)
        else:
            _listen(inner)


@functools.lru_cache(maxsize=64)
def _context(begins_at: float, ends_at: float) -> ssl.SSLContext:
    made = tls.self_signed(
        ["guest.invalid"],
        [],
        not_before=datetime.fromtimestamp(begins_at, UTC),
        valid=timedelta(seconds=ends_at - begins_at),
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    with tempfile.TemporaryDirectory() as folder:
        file = Path(folder, "guest.pem")
        file.write_bytes(made.key_pem + made.certificate_pem)
        context.load_cert_chain(file)
    return context


def _ssh(client: socket.socket, _: Accepted) -> None:
    """Exchange the versions: RFC 4253, section 4.2."""
    client.sendall(b"SSH-2.0-OpenSSH_9.2p1 Debian-2\r\n")
    if client.recv(_CHUNK_BYTES).startswith(b"SSH-"):
        _listen(client)


def _smtp(client: socket.socket, _: Accepted) -> None:
    """Greet, and answer the commands that send no mail: RFC 5321, section 4.1.1."""
    client.sendall(b"220 guest.invalid ESMTP\r\n")
    with client.makefile("rb") as lines:
        for line in lines:
            verb = line[:4].upper()
            if verb == b"QUIT":
                client.sendall(b"221 2.0.0 Bye\r\n")
                return
            is_known = verb in {b"EHLO", b"HELO", b"NOOP", b"RSET"}
            client.sendall(b"250 guest.invalid\r\n" if is_known else b"500 5.5.2 Error\r\n")


def _imap(client: socket.socket, _: Accepted) -> None:
    """Greet, and answer the commands of any state: RFC 3501, section 6.1."""
    client.sendall(b"* OK [CAPABILITY IMAP4rev1] ready\r\n")
    untagged = {
        b"CAPABILITY": b"* CAPABILITY IMAP4rev1\r\n",
        b"LOGOUT": b"* BYE\r\n",
        b"NOOP": b"",
    }
    with client.makefile("rb") as lines:
        for line in lines:
            tag, verb = [*line.split(), b"*", b""][:2]
            first = untagged.get(verb.upper())
            client.sendall(tag + b" BAD\r\n" if first is None else first + tag + b" OK done\r\n")
            if verb.upper() == b"LOGOUT":
                return


def _dns(client: socket.socket, _: Accepted) -> None:
    """Answer a query over TCP. Each name has the address 192.0.2.1: RFC 1035, section 4."""
    query = _read(client, int.from_bytes(_read(client, 2)))
    end = query.find(b"\0", 12) + 5
    if query[4:6] != b"\0\1" or not 12 < end <= len(query):
        return
    record = b""
    if query[end - 4 : end - 2] == b"\0\1":
        record = struct.pack("!HHHIH4B", 0xC00C, 1, 1, 60, 4, 192, 0, 2, 1)
    flags = 0x8080 | (query[2] & 1) << 8
    answer = query[:2] + struct.pack("!5H", flags, 1, bool(record), 0, 0) + query[12:end] + record
    client.sendall(len(answer).to_bytes(2) + answer)
    _listen(client)


def _ldap(client: socket.socket, _: Accepted) -> None:
    """Report success for each request, until the unbind: RFC 4511, section 4."""
    while _read(client, 1) == b"\x30":
        length = _read(client, 1)[0]
        if length & 0x80:
            length = int.from_bytes(_read(client, length & 0x7F))
        message = _read(client, min(length, _CHUNK_BYTES))
        id_end = 2 + int.from_bytes(message[1:2])
        response = _LDAP_RESPONSES.get(int.from_bytes(message[id_end : id_end + 1]))
        if response is None or id_end > 6:
            return
        body = message[:id_end] + bytes([response]) + b"\x07\x0a\x01\x00\x04\x00\x04\x00"
        client.sendall(bytes([0x30, len(body)]) + body)


def _redis(client: socket.socket, _: Accepted) -> None:
    """Answer ``PING``, inline or as an array of RESP."""
    while command := client.recv(_CHUNK_BYTES).upper():
        is_ping = command.removeprefix(b"*1\r\n$4\r\n").startswith(b"PING")
        client.sendall(b"+PONG\r\n" if is_ping else b"-ERR unknown command\r\n")


def _postgres(client: socket.socket, _: Accepted) -> None:
    """Decline encryption, and ask for a password after a startup message."""
    while (start := _read(client, 8)) in _POSTGRES_ENCRYPTIONS:
        client.sendall(b"N")
    if start[4:6] == b"\0\3":
        mechanisms = b"SCRAM-SHA-256\0\0"
        client.sendall(b"R" + struct.pack("!II", 8 + len(mechanisms), 10) + mechanisms)
        _listen(client)


def _smb(client: socket.socket, _: Accepted) -> None:
    """Answer a NEGOTIATE of SMB 2: MS-SMB2, sections 2.2.3 and 2.2.4."""
    length = int.from_bytes(_read(client, 4))
    request = _read(client, length) if 102 <= length < _CHUNK_BYTES else b""
    if not request.startswith(b"\xfeSMB"):
        return
    listed = request[100 : 100 + 2 * int.from_bytes(request[66:68], "little")]
    offered = {int.from_bytes(listed[at : at + 2], "little") for at in range(0, len(listed), 2)}
    dialect = max(offered.intersection(_SMB_DIALECTS), default=0)
    if not dialect:
        return
    header = (
        b"\xfeSMB" + struct.pack("<HHIHHII", 64, 0, 0, 0, 1, 1, 0) + request[24:32] + bytes(32)
    )
    sizes = (_CHUNK_BYTES,) * 3
    body = struct.pack("<4H16s4I2Q2HIx", 65, 1, dialect, 0, b"pvesim", 0, *sizes, 0, 0, 128, 0, 0)
    client.sendall(len(header + body).to_bytes(4) + header + body)
    _listen(client)


def _rdp(client: socket.socket, _: Accepted) -> None:
    """Confirm an X.224 connection request, and choose TLS: MS-RDPBCGR, section 2.2.1.2."""
    version, _reserved, length = struct.unpack("!BBH", _read(client, 4))
    if version == 3 and length >= 11 and _read(client, length - 4)[1] == 0xE0:
        client.sendall(bytes.fromhex("03000013 0ed00000123400 0200080001000000"))
        _listen(client)


def _mysql(client: socket.socket, accepted: Accepted) -> None:
    """Send MariaDB's handshake, or its error 1129."""
    packet = b"\x0a5.5.5-10.11.6-MariaDB\0" + struct.pack(
        "<I8sxHBHHB10x13s", 1, b"pvesim00", 0xF7FE, 45, 2, 0x81FF, 21, b"pvesim000000"
    )
    packet += b"mysql_native_password\0"
    if accepted.is_blocked:
        packet = b"\xff\x69\x04Host is blocked because of many connection errors"
    client.sendall(len(packet).to_bytes(3, "little") + b"\0" + packet)
    if not accepted.is_blocked:
        client.recv(_CHUNK_BYTES)


_DIALOGUES: Mapping[Protocol, Dialogue] = {
    Protocol.HTTP: _http,
    Protocol.HTTPS: _tls,
    Protocol.TLS: _tls,
    Protocol.SSH: _ssh,
    Protocol.SMTP: _smtp,
    Protocol.IMAP: _imap,
    Protocol.DNS: _dns,
    Protocol.LDAP: _ldap,
    Protocol.REDIS: _redis,
    Protocol.POSTGRES: _postgres,
    Protocol.SMB: _smb,
    Protocol.RDP: _rdp,
    Protocol.MYSQL: _mysql,
}
