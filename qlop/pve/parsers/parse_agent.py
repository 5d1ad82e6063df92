"""Read the addresses and files of a guest, and the results of programs in it. Pure."""

from ipaddress import ip_address

from qlop.model.addresses.cards import ReportedAddress
from qlop.model.features.files import ObservedFile, observed_file
from qlop.model.guest.guest import GuestKind
from qlop.model.reading import Absent, Unknown
from qlop.ports import CommandResult, Json
from qlop.pve.parsers.payload import Row, flag, integer, reading_of, row_of, rows_of, text

_LOOPBACK = "lo"
_LOOPBACK_ADDRESSES = frozenset({"127.0.0.1", "::1"})
"""Windows and BSD have other names for this interface."""


@reading_of("network interfaces")
def parse_addresses(kind: GuestKind, payload: Json) -> tuple[str, ...]:
    """Return the addresses of a guest, IPv4 first, in the order of its interfaces.

    An address with the prefix /32 or /128 comes after the others: it may float between guests.
    Loopback and link-local addresses are left out, because other machines can't use them.
    """
    return tuple(one.address for one in _reported(kind, payload))


@reading_of("network interfaces")
def parse_reported_addresses(kind: GuestKind, payload: Json) -> tuple[ReportedAddress, ...]:
    """Return the same addresses, each with the MAC of its interface."""
    return _reported(kind, payload)


def _reported(kind: GuestKind, payload: Json) -> tuple[ReportedAddress, ...]:
    texts = _from_agent(payload) if kind is GuestKind.VM else _from_node(payload)
    # Any text may follow the % of a zone, and the zone means nothing on another machine.
    parts = [(*address.partition("/"), mac) for address, mac in texts if "%" not in address]
    usable = [(ip_address(address), prefix, mac) for address, _, prefix, mac in parts]
    usable.sort(key=lambda entry: (entry[0].version, entry[1] == str(entry[0].max_prefixlen)))
    return tuple(
        ReportedAddress(address=str(address), mac=mac.upper())
        for address, _, mac in usable
        if not address.is_link_local
    )


def _from_agent(payload: Json) -> list[tuple[str, str]]:
    """Return the addresses in ``GET …/agent/network-get-interfaces``, with their MACs."""
    found = []
    for row in rows_of(row_of(payload).get("result")):
        own = _listed(row)
        has_loopback = any(entry.partition("/")[0] in _LOOPBACK_ADDRESSES for entry in own)
        if text(row, "name") != _LOOPBACK and not has_loopback:
            found += [(address, text(row, "hardware-address")) for address in own]
    return found


def _from_node(payload: Json) -> list[tuple[str, str]]:
    """Return the same from ``GET /nodes/{node}/lxc/{vmid}/interfaces``.

    The answer is null while the container is stopped.
    """
    return [
        (address, text(row, "hwaddr"))
        for row in rows_of([] if payload is None else payload)
        if text(row, "name") != _LOOPBACK
        for address in _listed(row) or _last_ones(row)
    ]


def _listed(row: Row) -> list[str]:
    """Return the addresses of an interface with their prefixes. An agent's prefix is a number."""
    listed = rows_of(row.get("ip-addresses", []))
    return [f"{text(entry, 'ip-address')}/{entry.get('prefix', '')}" for entry in listed]


def _last_ones(row: Row) -> list[str]:
    """Return what PVE 8 shows: the last address of each family, such as ``10.0.0.1/24``."""
    return [entry for entry in (text(row, "inet"), text(row, "inet6")) if entry]


@reading_of("commands of the agent")
def parse_blocked_commands(payload: Json) -> frozenset[str]:
    """Return the commands that ``GET …/agent/info`` shows as disabled."""
    rows = rows_of(row_of(row_of(payload).get("result")).get("supported_commands", []))
    return frozenset(text(row, "name") for row in rows if not flag(row, "enabled"))


@reading_of("process id")
def parse_process_id(payload: Json) -> int:
    """Return the process id in the answer to ``POST …/agent/exec``."""
    return integer(row_of(payload), "pid")


@reading_of("program's result")
def parse_program_result(payload: Json) -> CommandResult | None:
    """Return the result in ``GET …/agent/exec-status``, None while the program runs."""
    row = row_of(payload)
    if not flag(row, "exited"):
        return None
    is_killed = "exitcode" not in row
    return CommandResult(
        status=-1 if is_killed else integer(row, "exitcode"),
        output=_stream(row, "out"),
        errors=_stream(row, "err"),
    )


def _stream(row: Row, name: str) -> str:
    """Return the output of a program. The agent keeps 16 MiB, which must not look complete."""
    is_cut = flag(row, f"{name}-truncated")
    output = _decoded(text(row, f"{name}-data"))
    if is_cut:
        output += "\n[The guest agent has cut the rest.]"
    return output


def _decoded(one_character_per_byte: str) -> str:
    return one_character_per_byte.encode("latin-1", "replace").decode(errors="replace")


@reading_of("file")
def parse_file(payload: Json) -> ObservedFile:
    """Return the file in ``GET …/agent/file-read``. PVE sends one character for each byte."""
    return observed_file(text(row_of(payload), "content").encode("latin-1", "replace"))


@reading_of("file")
def parse_text(payload: Json) -> str:
    """Return the UTF-8 text in ``GET …/agent/file-read``."""
    return _decoded(text(row_of(payload), "content"))


def parse_file_error(message: str) -> Absent | Unknown:
    """Return whether an error of ``file-read`` proves that the file does not exist."""
    is_missing = "failed to open file" in message and "No such file or directory" in message
    return Absent() if is_missing else Unknown(message)
