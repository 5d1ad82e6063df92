"""Make one item of the entries that have one cause. All views for people ask here.

Entries have one cause if their texts are equal apart from their subjects. Any other difference,
such as a size or an error, keeps them apart. JSON, metrics and keys of problems do not use this.
"""

import re
import shlex
from collections.abc import Callable, Collection, Hashable, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from operator import itemgetter
from typing import Final

from qlop.model.messages.guest_commands import FOR_SEVERAL
from qlop.model.subject import IN_GUEST_KINDS, parse_subject
from qlop.model.units import counted
from qlop.model.value_class import value_class

EACH_GUEST: Final = "NAME"
"""Stands for each subject of an item, in a sentence or in a command that takes only one name."""
TARGETS_MAX: Final = 50
"""One command names at most so many guests. Further guests get another item."""
SAME_TIME: Final = timedelta(minutes=15)
"""One cause reaches its guests one after another, so their times differ a little."""
_COMPARED_MAX: Final = 50
"""An entry is compared with so many similar items, which limits the work in a large cluster."""

_WORD = r"[a-z0-9][a-z0-9-]*"
_TAKE_SEVERAL = "|".join(sorted(FOR_SEVERAL - {"accept"}))
_NAMES = rf"{_WORD}(?: {_WORD})*(?=`| --refuse`| --force`)"
_ACCEPTED = rf"(?:'[^'`]+'|[\w./@-]+)(?= {_WORD} -r WHY`)"
_TARGETS = rf"`qlop (?P<verb>(?P<accept>accept)|{_TAKE_SEVERAL}) (?P<targets>(?(accept){_ACCEPTED}|{_NAMES}))"
"""With another option, such as ``--emergency``, a command may take only one name."""
_PIECE = re.compile(
    rf"{_TARGETS}"
    r"|(?P<time>\d{4}-\d\d-\d\d \d\d:\d\d(?::\d\d)?) UTC"
    r"|(?P<vmid>(?<=\(/vms/)\d+(?=,)|(?<=VM )\d+(?= qmp | not running)"
    r"|(?<= of guest )\d+(?= could not be ))"
    rf"|(?<![\w-])(?P<power>(?:reboot|shut down) )?(?P<name>{_WORD})(?![\w-])"
    r"(?: \(\d+\)(?(power)(?: on [\w-]+)?))?"
)
"""What may differ. The VMIDs are those in errors, which are about the guest of the call.

The node of a reboot only says where the guest is. That of a new or moved guest is a decision.
"""


@value_class
class SharedCause[T]:
    """The entries with one cause, and their texts for all of them. A single entry keeps its texts."""

    entries: tuple[T, ...]
    subjects: tuple[str, ...]
    """Each once. A file or a run is left out if its guest is there."""
    texts: tuple[str, ...]
    texts_of_first: tuple[str, ...]
    """The same with the first subject in place of ``NAME``. Commands are still for all, or have ``NAME``."""
    remarks: tuple[str, ...]
    """Each once. One that only some entries have begins with their names: ``For db: …``."""
    names_all: bool
    """The texts themselves name each subject, as those about a rename do."""
    headline: str
    """The first text with all subjects in it, for a view that has no place for names."""
    summary: str
    """The same with only their number: ``reboot 5 guests``."""


def shared_causes[T](
    entries: Iterable[T],
    *,
    subject: Callable[[T], str],
    texts: Callable[[T], Sequence[str]],
    kind: Callable[[T], Hashable] = lambda _: None,
    remarks: Callable[[T], Sequence[str]] = lambda _: (),
    alone: Collection[str] = (),
) -> list[SharedCause[T]]:
    """Return an item for each cause, in the order of the entries.

    ``texts`` must return all that the view shows of an entry, except the ``remarks``. Those, such
    as hints, may differ within an item. Entries of different ``kind`` stay apart.
    So do those of the guests in ``alone``. An entry without a subject is merged only with its exact copies.
    """
    listed = [(entry, subject(entry)) for entry in entries]
    guests = {guest_of(name) for _, name in listed}
    split_texts: dict[str, _Split] = {}
    similar: dict[Hashable, list[_Group[T]]] = {}
    groups: list[_Group[T]] = []
    for entry, name in listed:
        own = tuple(texts(entry))
        for text in own:
            if text not in split_texts:
                split_texts[text] = _split(text, guests)
        splits = [_after_subject(text, name, guests) or split_texts[text] for text in own]
        pieces = [piece for split in splits for piece in split.pieces]
        member = _Member(entry, name, guest_of(name), own, pieces, tuple(remarks(entry)))
        shape = tuple(split.shape for split in splits) if name else own
        apart = member.guest if member.guest in alone else ""
        candidates = similar.setdefault((kind(entry), apart, bool(name), shape), [])
        if not any(group.takes(member) for group in candidates[-_COMPARED_MAX:]):
            groups.append(_Group(splits, [member], _ways_of(member)))
            candidates.append(groups[-1])
    return [group.shared() for group in groups]


def guest_of(subject: str) -> str:
    """Return the name by which texts mention a subject: ``web`` for ``file/web/etc/motd``."""
    parsed = parse_subject(subject) if "/" in subject else None
    if parsed is None:
        return subject.partition(" (")[0]
    return parsed.name.partition("/")[0] if parsed.kind in IN_GUEST_KINDS else parsed.name


@dataclass(frozen=True, slots=True)
class _Piece:
    """A part of a text that may differ between entries. ``kind`` is a group of ``_PIECE``."""

    kind: str
    text: str
    value: str
    verb: str = ""
    is_in_command: bool = False


@dataclass(frozen=True, slots=True)
class _Split:
    """A text as its pieces, and the fixed parts before, between and after them."""

    fixed: tuple[str, ...]
    pieces: tuple[_Piece, ...]

    @property
    def shape(self) -> Hashable:
        """Return what two texts with one cause have in common."""
        return (*self.fixed, *((piece.kind, piece.verb) for piece in self.pieces))


def _split(text: str, guests: Collection[str]) -> _Split:
    fixed: list[str] = []
    pieces: list[_Piece] = []
    end = 0
    for found in _PIECE.finditer(text):
        kind = found.lastgroup or ""
        if kind == "name" and found[kind] not in guests:
            continue
        start = found.start("verb" if kind == "targets" else kind)
        fixed.append(text[end:start])
        end = found.end()
        is_in_command = text.count("`", 0, start) % 2 == 1
        pieces.append(
            _Piece(kind, text[start:end], found[kind], found["verb"] or "", is_in_command)
        )
    fixed.append(text[end:])
    return _Split(tuple(fixed), tuple(pieces))


def _after_subject(text: str, subject: str, guests: Collection[str]) -> _Split | None:
    """Split a text that begins with a file or a run, as if it began with the guest."""
    if "/" not in subject or not text.startswith(f"{subject}: "):
        return None
    rest = _split(text[len(subject) :], guests)
    return _Split(("", *rest.fixed), (_Piece("name", subject, guest_of(subject)), *rest.pieces))


@dataclass(frozen=True, slots=True)
class _Member[T]:
    entry: T
    subject: str
    guest: str
    texts: tuple[str, ...]
    pieces: list[_Piece]
    remarks: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class _Way:
    """How a piece agrees in all members so far: it is the same, or each member's own."""

    is_same: bool
    is_own: bool


def _ways_of[T](member: _Member[T]) -> list[_Way]:
    return [_Way(is_same=True, is_own=_is_own(piece, member)) for piece in member.pieces]


def _is_own[T](piece: _Piece, member: _Member[T]) -> bool:
    """Return whether a piece only says who the member is. The id of an approval does."""
    if piece.kind == "vmid" or piece.verb in {"approve", "accept"}:
        return True
    return piece.value == member.guest


@dataclass(slots=True)
class _Group[T]:
    splits: list[_Split]
    members: list[_Member[T]]
    ways: list[_Way]

    def takes(self, member: _Member[T]) -> bool:
        """Add a member of the same shape if it differs only in its subject. Return whether it did."""
        ways = []
        for old, first, piece in zip(
            self.ways, self.members[0].pieces, member.pieces, strict=True
        ):
            is_own = old.is_own and _is_own(piece, member)
            way = _Way(is_same=old.is_same and piece == first, is_own=is_own)
            if not (way.is_same or way.is_own or _is_near(first, piece)):
                return False
            if piece.verb and not way.is_same and len(self.members) >= TARGETS_MAX:
                return False
            ways.append(way)
        self.ways = ways
        self.members.append(member)
        return True

    def shared(self) -> SharedCause[T]:
        """Return the item."""
        named = dict.fromkeys(member.subject for member in self.members if member.subject)
        subjects = tuple(name for name in named if not _is_in_guest_among(name, named))
        columns = [*zip(*(member.pieces for member in self.members), strict=True)]
        common = [_common(column) for column in columns]
        texts = self._texts(common)
        of_first = [
            column[0].text if _may_name_first(column[0]) else text
            for column, text in zip(columns, common, strict=True)
        ]
        in_texts = {
            piece.value
            for piece, way in zip(self.members[0].pieces, self.ways, strict=True)
            if piece.kind == "name" and way.is_same
        }
        headline = texts[0]
        summary = texts[0]
        if (place := self._place_of_subject()) is not None:
            before = common[:place]
            after = common[place + 1 :]
            names = ", ".join(dict.fromkeys(piece.text for piece in columns[place]))
            headline = _joined(self.splits[0], [*before, names, *after])
            summary = _joined(self.splits[0], [*before, counted(len(subjects), "guest"), *after])
        elif len(subjects) > 1:
            headline = f"{', '.join(subjects)}: {headline}"
        return SharedCause(
            entries=tuple(member.entry for member in self.members),
            subjects=subjects,
            texts=texts,
            texts_of_first=self._texts(of_first),
            remarks=self._remarks(),
            names_all=in_texts.issuperset(subjects),
            headline=headline,
            summary=summary,
        )

    def _texts(self, pieces: Sequence[str]) -> tuple[str, ...]:
        texts = []
        for split, original in zip(self.splits, self.members[0].texts, strict=True):
            text = _joined(split, pieces)
            texts.append(original if text == original else text)  # A remedy keeps its commands.
            pieces = pieces[len(split.pieces) :]
        return tuple(texts)

    def _remarks(self) -> tuple[str, ...]:
        if len(self.members) == 1:
            return self.members[0].remarks
        pairs = [(member.guest, text) for member in self.members for text in member.remarks]
        if not pairs:
            return ()
        guests = dict.fromkeys(member.guest for member in self.members)
        remarks = []
        for cause in shared_causes(pairs, subject=itemgetter(0), texts=lambda pair: pair[1:]):
            having = set(cause.subjects)
            others = [guest for guest in guests if guest not in having]
            whose = ""
            if len(others) >= len(having):
                whose = f"For {', '.join(cause.subjects)}: "
            elif others:
                whose = f"For all but {', '.join(others)}: "
            remarks.append(whose + cause.texts[0])
        return tuple(remarks)

    def _place_of_subject(self) -> int | None:
        """Return the number of the piece with which the first text names each member."""
        for place, piece in enumerate(self.splits[0].pieces):
            if piece.kind == "name" and self.ways[place].is_own:
                return place
        return None


def _may_name_first(piece: _Piece) -> bool:
    """Return whether a piece may name only the first guest. A command would leave the others out."""
    return piece.kind in {"name", "vmid"} and not piece.is_in_command


def _is_near(first: _Piece, other: _Piece) -> bool:
    if first.kind != "time":
        return False
    try:
        distance = datetime.fromisoformat(first.value) - datetime.fromisoformat(other.value)
    except ValueError:  # A guest's output may contain anything.
        return False
    return abs(distance) <= SAME_TIME


def _is_in_guest_among(subject: str, subjects: Collection[str]) -> bool:
    parsed = parse_subject(subject) if "/" in subject else None
    return parsed is not None and parsed.kind in IN_GUEST_KINDS and guest_of(subject) in subjects


def _common(column: Sequence[_Piece]) -> str:
    """Return what stands for one piece of all members."""
    different = dict.fromkeys(piece.text for piece in column)
    if len(different) == 1:
        return column[0].text
    if column[0].kind == "targets":
        targets = dict.fromkeys(word for piece in column for word in shlex.split(piece.value))
        return shlex.join((column[0].verb, *targets))
    if column[0].kind == "time":
        return f"about {min(different)}"
    return "VMID" if column[0].kind == "vmid" else EACH_GUEST


def _joined(split: _Split, pieces: Sequence[str]) -> str:
    pairs = zip(split.fixed[:-1], pieces, strict=False)
    return "".join(fixed + piece for fixed, piece in pairs) + split.fixed[-1]
