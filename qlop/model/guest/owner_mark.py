"""Read and write the owner mark, which shows that qlop manages a guest.

qlop changes a guest only if three things match: its VMID, the owner mark in its notes, and a
*hardware id* that a clone does not inherit. For a VM this is the SMBIOS UUID. PVE creates a new
one for every clone (``PVE/API2/Qemu.pm``, ``clone_vm``). For a container it is the MAC of the
first NIC, which is also new in a clone (``PVE/API2/LXC.pm``, ``clone_vm``). For a container
without a NIC it is the volume of the root file system.
"""

import hashlib
import re
from dataclasses import field
from datetime import UTC, datetime
from typing import TypeGuard
from urllib.parse import quote, unquote

from qlop.model.guest import hidden_line
from qlop.model.guest.lineage import PATTERN, Lineage, lineage_text, parse_lineage
from qlop.model.guest.value_record import record_in, record_line, strip_record
from qlop.model.ids import ClusterName, ServiceName, VmId
from qlop.model.times.local_time import within_calendar
from qlop.model.value_class import value_class

OWN_TAG = "qlop"
"""The tag of managed guests, for people who look at PVE's interface. qlop does not rely on it."""

NOTES_MAX = 8192
"""The maximum length of notes in PVE (``description`` in its API schema)."""

OPEN_HARDWARE_ID = "open:"
"""The hardware id in the mark of a new container without a MAC from qlop. After the creation, qlop
replaces it with the hardware id that PVE has chosen."""

_WITNESS = (
    r"uuid:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|mac:(?:[0-9a-f]{2}:){5}[0-9a-f]{2}|\S+"
)
"""A UUID and a MAC have a fixed length, so people may type after them without a space."""
_MARK = re.compile(
    r"qlop/v1 cluster=(?P<cluster>\S+) service=(?P<service>\S+) index=(?P<index>\d{1,9}) "
    r"vmid=(?P<vmid>\d{1,9})(?: generation=(?P<generation>\d{1,9}))?(?: build=(?P<build>\S+))?"
    r"(?: yields=(?P<yields>\S+))?(?: carries=(?P<carries>\S+))?(?P<boots> boots)?"
    rf"(?: line=(?P<line>{PATTERN}))?"
    rf"(?: until=(?P<until>\S+))?(?: login=(?P<login>\S+))? witness=(?P<witness>{_WITNESS})"
)
_SAFE = ":/+@,."
"""Characters of a build that are not percent-encoded."""


@value_class
class OwnerMark:
    """The owner mark in the last line of a guest's notes.

    ``hardware_id`` is ``uuid:…``, ``mac:…`` or ``volume:…``, in lower case except for the
    volume, or ``OPEN_HARDWARE_ID``. ``generation`` counts the replacements of this replica.
    ``build`` is the source of the guest (``model.desired.source_name``), empty if unknown.

    During a replacement, the old guest has ``next_build``, the source of the new guest,
    ``moved_disks``, the slots whose disks move, and ``boots``, whether the guest started with
    its node before. A guest that was removed from the manifests has ``boots`` too.
    """

    cluster: ClusterName
    service: ServiceName
    index: int
    vmid: VmId
    hardware_id: str
    generation: int = 0
    build: str = ""
    next_build: str = ""
    moved_disks: tuple[str, ...] = ()
    boots: bool = False
    line: Lineage = ()
    """Which guest of the replica was in use when. Empty until the first replacement begins."""
    until: datetime | None = None
    """When a copy of a guest is deleted (``model.guest.guest_copy``). None for all others."""
    login: str = ""
    """The name and version of the secret that qlop wrote as the cloud-init password. PVE never
    shows a password, so qlop compares this instead. Empty if qlop wrote none."""
    record: str = field(default="", compare=False, repr=False)
    """The text of the value record (``value_record``), which has its own line above the mark."""

    @property
    def is_in_use(self) -> bool:
        """Return whether its guest was the one in use when this mark was read."""
        return self.line[-1].vmid == self.vmid if self.line else not self.next_build


def is_ours(mark: OwnerMark | None, cluster: ClusterName, vmid: VmId) -> TypeGuard[OwnerMark]:
    """Return whether ``mark`` was written for the guest ``vmid`` of this cluster.

    The caller must also compare the hardware id, if it is set.
    """
    return mark is not None and (mark.cluster, mark.vmid) == (cluster, vmid)


def mark_text(mark: OwnerMark) -> str:
    """Return the owner mark as the line for the notes."""
    words = [
        f"qlop/v1 cluster={mark.cluster} service={mark.service} index={mark.index}",
        f"vmid={mark.vmid}",
        f"generation={mark.generation}" if mark.generation else "",
        f"build={quote(mark.build, safe=_SAFE)}" if mark.build else "",
        f"yields={quote(mark.next_build, safe=_SAFE)}" if mark.next_build else "",
        f"carries={','.join(mark.moved_disks)}" if mark.moved_disks else "",
        "boots" if mark.boots else "",
        f"line={lineage_text(mark.line)}" if mark.line else "",
        f"until={mark.until:%Y-%m-%dT%H:%MZ}" if mark.until else "",
        f"login={mark.login}" if mark.login else "",
        f"witness={mark.hardware_id}",
    ]
    return " ".join(word for word in words if word)


def parse_mark(description: str) -> OwnerMark | None:
    """Return the owner mark in the notes of a guest: the last one, if there are several."""
    found = hidden_line.last_match(_MARK, description)
    if found is None:
        return None
    return OwnerMark(
        cluster=ClusterName(found["cluster"]),
        service=ServiceName(found["service"]),
        index=int(found["index"]),
        vmid=VmId(int(found["vmid"])),
        hardware_id=found["witness"],
        generation=int(found["generation"] or 0),
        build=unquote(found["build"] or ""),
        next_build=unquote(found["yields"] or ""),
        moved_disks=tuple((found["carries"] or "").split(",")) if found["carries"] else (),
        boots=found["boots"] is not None,
        line=parse_lineage(found["line"] or ""),
        until=_instant(found["until"] or ""),
        login=found["login"] or "",
        record=record_in(description),
    )


def count_marks(description: str) -> int:
    """Return the number of owner marks in the notes of a guest."""
    return len(_MARK.findall(description))


def _instant(text: str) -> datetime | None:
    try:
        return within_calendar(datetime.fromisoformat(text).astimezone(UTC))
    except ValueError, OverflowError:
        return None


def signed_description(text: str, mark: OwnerMark) -> str:
    """Return the notes ``text`` with the owner mark as the last line."""
    return "\n\n".join(filter(None, (strip_mark(text), record_line(mark.record), mark_text(mark))))


def strip_mark(description: str) -> str:
    """Return the notes without owner marks, the value record, and white space at the end."""
    description = strip_record(description)
    text = hidden_line.without(_MARK, description, gap=0).rstrip()
    return text.lstrip("\n") if _MARK.match(description) else text


def derived_uuid(
    cluster: ClusterName, service: ServiceName, index: int, vmid: VmId, generation: int = 0
) -> str:
    """Return the SMBIOS UUID of a VM that qlop creates.

    It depends only on the replica and the generation. So after a crash no second VM can be
    created, and the next generation is never confused with the previous one.
    """
    identity = _identity(cluster, service, index, vmid, generation)
    digits = hashlib.sha256(f"uuid/{identity}".encode()).hexdigest()
    variant = "89ab"[int(digits[16], 16) % 4]
    return f"{digits[:8]}-{digits[8:12]}-5{digits[13:16]}-{variant}{digits[17:20]}-{digits[20:32]}"


def derived_mac(
    cluster: ClusterName,
    service: ServiceName,
    index: int,
    vmid: VmId,
    slot: str,
    *,
    generation: int = 0,
) -> str:
    """Return the MAC of a container's NIC: unicast, locally administered, in upper case."""
    identity = _identity(cluster, service, index, vmid, generation)
    digits = hashlib.sha256(f"mac/{identity}/{slot}".encode()).hexdigest()
    return ":".join(["02", *(digits[i : i + 2] for i in range(0, 10, 2))]).upper()


def _identity(
    cluster: ClusterName, service: ServiceName, index: int, vmid: VmId, generation: int
) -> str:
    suffix = f"/generation-{generation}" if generation else ""
    return f"{cluster}/{service}/{index}/{vmid}{suffix}"


# Recognise an owner mark that somebody edited or copied in part.
#
# A damaged mark proves nothing, and no guest is changed because of it. It only shows that the
# guest may be a managed one, so that no second guest is created.

_WORD = re.compile(r"\b(cluster|service|index|vmid|witness)=(\S*)(\s?)", re.IGNORECASE)
_INDEX = re.compile(r"\d{1,9}")
_MARK_START = "qlop/v"
_KEYS = "cluster service index vmid generation build yields carries boots line until login witness"
_WORDS_NEEDED = 2
"""People may write a single word (``service=dns``) into the notes themselves."""


@value_class
class DamagedMark:
    """The readable parts of a damaged mark. Unreadable parts are None."""

    service: str | None
    is_whole_name: bool
    """False if the text may end in the middle of the service name."""
    index: int | None

    @property
    def lacks_service(self) -> bool:
        """Return whether the service is unreadable, so that the mark may belong to any guest."""
        return self.service is None

    def may_name(self, service: ServiceName, index: int) -> bool:
        """Return whether the mark may belong to this replica."""
        if self.index is not None and self.index != index:
            return False
        if self.service is None or self.service == service:
            return True
        return not self.is_whole_name and service.startswith(self.service)


def parse_damaged_mark(description: str) -> DamagedMark | None:
    """Return the last damaged mark in the notes of a guest, or None."""
    for line in reversed(description.splitlines()):
        words = {key.lower(): (value, end) for key, value, end in _WORD.findall(line)}
        if _MARK_START not in line.lower() and len(words) < _WORDS_NEEDED:
            continue
        service, space = words.get("service", ("", ""))
        index, space_after_index = words.get("index", ("", ""))
        return DamagedMark(
            service=service or None,
            is_whole_name=bool(space),
            index=int(index) if space_after_index and _INDEX.fullmatch(index) else None,
        )
    return None


def strip_damaged_mark(description: str) -> str:
    """Return the notes without the remains of owner marks. Words that people have typed stay."""
    lines = []
    for line in description.splitlines():
        if not line.lower().startswith(_MARK_START):
            lines.append(line)
        elif typed := _typed_words(line):
            lines.append(typed)
    return "\n".join(lines).rstrip()


def _typed_words(damaged_mark: str) -> str:
    _, *words = damaged_mark.split()
    keys = _KEYS.split()
    typed = []
    for word in words:
        key, equals, _ = word.lower().partition("=")
        if word != "boots" and not (equals and key in keys):
            typed.append(word)
    is_cut_off = typed == words[-1:] and any(key.startswith("".join(typed)) for key in keys)
    return "" if is_cut_off else " ".join(typed)
