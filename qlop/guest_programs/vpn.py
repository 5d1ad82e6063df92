"""Keep the WireGuard interface of a gateway equal to its list of peers.

End dates are applied here, so they don't depend on qlop. Only peers that differ are changed, so
nobody else is disconnected.
"""

import contextlib
import fcntl
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple, NoReturn

from qlop.guest_programs import report

INTERFACE = "qlop-vpn"
SETTINGS = Path("/etc/qlop-guest/vpn.conf")
RULES = Path("/etc/qlop-guest/vpn.nft")
PERIOD_S = 5.0

OUTDATED_AFTER_S = 600
"""A gateway that was off for longer may come from a backup, with peers that were removed since."""

CONFIRM_S = 360
"""How long such a gateway admits nobody. qlop reads the list every five minutes. The wait has an
end, because people may need the VPN to repair qlop."""

SESSION_S = 300
"""A connected peer repeats its handshake every two minutes. A longer pause ends its session."""

DUMP_CHARS_MAX = 16 * 1024**2

_ERRORS = (OSError, ValueError, LookupError, subprocess.SubprocessError)


@dataclass(slots=True)
class Settings:
    """The content of the file that qlop writes."""

    values: dict[str, str] = field(default_factory=dict)
    peers: dict[str, tuple[str, str, float]] = field(default_factory=dict)
    """The name, address and end of each peer, by its public key."""

    def is_waiting(self, now: float) -> bool:
        """Return whether qlop must still confirm the list, by writing the file again."""
        return 0 <= now - float(self.values.get("unconfirmed", "inf")) < CONFIRM_S

    def admitted(self, now: float) -> dict[str, str]:
        """Return the address of each peer that has access, by its public key."""
        if self.is_waiting(now):
            return {}
        return {key: f"{address}/32" for key, (_, address, end) in self.peers.items() if now < end}


def parse(text: str) -> Settings:
    """Return the settings in a file."""
    found = Settings()
    for row in text.splitlines():
        match row.split():
            case ["peer", name, key, address, end]:
                found.peers[key] = name, address, float("inf" if end == "-" else end)
            case [name, value]:
                found.values[name] = value
            case _:
                pass
    if missing := {"public-key", "key-file", "port", "address"} - found.values.keys():
        raise ValueError(f"{min(missing)} is missing in {SETTINGS}")
    return found


class Peer(NamedTuple):
    """A peer of the interface. ``seen_at`` is 0 before its first handshake."""

    client: str
    addresses: str
    seen_at: int


class Interface(NamedTuple):
    """The state of WireGuard. ``peers`` are by their public key."""

    public_key: str
    port: str
    peers: dict[str, Peer]


def parse_dump(text: str) -> Interface:
    """Return the output of ``wg show INTERFACE dump``, as wg(8) describes it.

    Raises:
        ValueError: if it is invalid. The message never quotes it, because it has the private key.
    """
    if len(text) > DUMP_CHARS_MAX:
        raise ValueError("wg prints more than 16 MiB")
    try:
        (_, public_key, port, *_), *rows = (row.split("\t") for row in text.splitlines())
        peers = {
            key: Peer(endpoint.rpartition(":")[0].strip("[]").partition("%")[0], allowed, int(at))
            for key, _, endpoint, allowed, at, *_ in rows
        }
    except ValueError:
        raise ValueError(f"the output of `wg show {INTERFACE} dump` is invalid") from None
    return Interface(public_key, port, peers)


def main(arguments: list[str]) -> str:
    """Run a command. Return its error, or an empty text."""
    match arguments:
        case ["run"]:
            return _Service().run()
        case ["apply"]:
            with _lock():
                if _exists():
                    _configure(parse(SETTINGS.read_text(encoding="utf-8")))
            return ""
        case ["check-key", path, public]:
            found = _run("wg", "pubkey", text=_private_key(path)).strip()
            return "" if found == public else "the key does not belong to publicKey"
        case ["await-start"]:
            return report.await_start("vpn", PERIOD_S)
        case _:
            return "usage: vpn.py run | apply | check-key FILE PUBLIC-KEY | await-start"


class _Service:
    """Configures the interface regularly, and reports its peers."""

    def __init__(self) -> None:
        self._report = report.Report("vpn")
        self._alive_at: float = self._report.previous.get("at", time.time())
        self._peers = {peer["key"]: peer for peer in self._report.previous.get("peers", ())}
        self._settings = Settings()

    def run(self) -> NoReturn:
        """Run until this file is replaced, and then run the new file."""
        program = Path(__file__).read_bytes()
        while program == _content_of(Path(__file__), default=program):
            with _lock():
                error = _error_of(self._read)
                # With the last valid settings: an invalid file must not suspend the end dates.
                error = (_error_of(self._update) if self._settings.values else "") or error
            is_waiting = self._settings.is_waiting(time.time())
            self._report.save(error, peers=[*self._peers.values()], is_waiting=is_waiting)
            time.sleep(PERIOD_S)
        os.execv(sys.executable, sys.orig_argv)  # noqa: S606

    def _read(self) -> None:
        before, self._alive_at = self._alive_at, time.time()
        if self._alive_at - before > OUTDATED_AFTER_S:
            with SETTINGS.open("a", encoding="utf-8") as stream:
                stream.write(f"unconfirmed {int(self._alive_at)}\n")
        self._settings = parse(SETTINGS.read_text(encoding="utf-8"))

    def _update(self) -> None:
        if not _exists():
            _create()
        try:
            _configure(self._settings)
        finally:
            self._note(_dump().peers)

    def _note(self, present: Mapping[str, Peer]) -> None:
        """Remember when each peer was seen. WireGuard forgets this at a reboot."""
        declared = self._settings.peers
        for key, (name, _, _) in declared.items():
            new = {"key": key, "has_access": False, "seen_at": 0, "client": ""}
            self._peers.setdefault(key, new)["name"] = name
        for key, peer in [*self._peers.items()]:
            if peer["has_access"] != (key in present):
                peer["has_access"] = key in present
                event = "vpn-access-started" if key in present else "vpn-access-ended"
                self._report.add_event(event, peer=peer["name"])
            if key in present and (seen_at := present[key].seen_at):
                client = present[key].client
                if seen_at - peer["seen_at"] > SESSION_S or client != peer["client"]:
                    self._report.add_event("vpn-connected", peer=peer["name"], client=client)
                peer.update(seen_at=seen_at, client=client)
            if key not in present and key not in declared:
                del self._peers[key]


def _create() -> None:
    try:
        _run("ip", "link", "add", INTERFACE, "type", "wireguard")
    except OSError:
        if not (program := shutil.which("wireguard-go")):
            raise
        subprocess.run([program, INTERFACE], check=True, timeout=30)  # noqa: S603


def _configure(settings: Settings) -> None:
    """Change what differs. Removals come first, so that no other error prevents them."""
    public, port, present = _dump()
    values, admitted = settings.values, settings.admitted(time.time())
    for key in present.keys() - admitted.keys():
        _run("wg", "set", INTERFACE, "peer", key, "remove")
    _run("nft", "-f", str(RULES))
    Path("/proc/sys/net/ipv4/ip_forward").write_bytes(b"1")
    if public != values["public-key"]:
        private = _private_key(values["key-file"])
        _run("wg", "set", INTERFACE, "private-key", "/dev/stdin", text=private)
    if port != values["port"]:
        _run("wg", "set", INTERFACE, "listen-port", values["port"])
    if values["address"] not in _run("ip", "-o", "address", "show", "dev", INTERFACE).split():
        _run("ip", "address", "flush", "dev", INTERFACE)
        _run("ip", "address", "add", values["address"], "dev", INTERFACE)
    _run("ip", "link", "set", INTERFACE, "up")
    for key, address in admitted.items():
        if key not in present or present[key].addresses != address:
            _run("wg", "set", INTERFACE, "peer", key, "allowed-ips", address)


def _dump() -> Interface:
    return parse_dump(_run("wg", "show", INTERFACE, "dump"))


def _exists() -> bool:
    return INTERFACE in _run("wg", "show", "interfaces").split()


def _private_key(path: str) -> str:
    return Path(path).read_text(encoding="utf-8").split()[-1]


def _content_of(path: Path, default: bytes) -> bytes:
    try:
        return path.read_bytes()
    except OSError:
        return default


def _error_of(work: Callable[[], str | None]) -> str:
    try:
        return work() or ""
    except _ERRORS as error:
        return str(error)


@contextlib.contextmanager
def _lock() -> Iterator[None]:
    """Let one process at a time read and apply the list, so that an older list never wins."""
    with os.fdopen(os.open("/run/qlop-vpn.lock", os.O_CREAT, 0o600), "rb") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        yield


def _run(*command: str, text: str = "") -> str:
    done = subprocess.run(  # noqa: S603
        command, input=text, capture_output=True, text=True, timeout=30, check=False
    )
    if done.returncode:
        details = "the key is invalid" if text else done.stderr.strip()  # wg quotes invalid keys.
        raise OSError(f"{' '.join(command)}: {details}")
    return done.stdout


if __name__ == "__main__":
    sys.exit(_error_of(lambda: main(sys.argv[1:])) or None)
