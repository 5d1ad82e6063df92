"""Show each managed guest under its name in PVE. All views ask here.

The name in the manifests stays the identity of a guest: in orders, the journal, keys of problems,
metrics and JSON. So a rename in the GUI changes only what people read.
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Final

_WORD = r"[a-z0-9][a-z0-9-]*"
_COMMANDS = "accept|approve|backups?|explain|forget|history|import|keep|restart|restore|revoke|snapshot|suspend|undo"
"""These take a guest as their first argument."""
_MENTION = (
    rf"(?P<command>`qlop (?:{_COMMANDS}) )(?P<argument>{_WORD})(?P<rest>(?: [^`]*)?`)"
    r"|`[^`]*`"
    rf"|(?<![\w./@:=-])(?P<name>{_WORD})(?: \((?P<vmid>\d+)\)|(?![\w/@-]|\.\w))"
)
_PARTS = frozenset({"access", "backup-job", "survive"})
_BEFORE_ANY = re.compile(r"\s*(because |: |This undoes a person's change: )?(Guest )?")
_AFTER_ANY = (
    " was ",
    " is ",
    " has ",
    " does not ",
    " differs ",
    " matches ",
    " stays ",
    " may ",
    " starts on ",
    " moves to ",
)
_ONLY_OF_GUESTS = (" stays down", " still need its snapshot", " was changed in PVE at ")
_BEFORE_SUBJECT = (
    " of ",
    " for ",
    " in ",
    " on ",
    "Guest ",
    "guest ",
    "service ",
    "restart ",
    "reset ",
    "suspend ",
    "restore ",
    "back up ",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Label:
    """The name of a guest in PVE. It ``is_shared`` if it could also mean another guest."""

    name: str
    vmid: int
    is_shared: bool = False

    def argument(self, *, is_lasting: bool) -> str:
        """Return the guest for a command. Later, its name or its VMID alone may mean another."""
        if self.is_shared:
            return str(self.vmid)
        return f"'{self.name} ({self.vmid})'" if is_lasting else self.name


@dataclass(frozen=True)
class Labels:
    """The guests with another name in PVE, by their names in the manifests."""

    guests: Mapping[str, Label] = field(default_factory=dict)
    quotes: tuple[str, ...] = ()
    """What people have written, and messages may quote. It stays as it is."""
    subjects: Mapping[str, str] = field(default_factory=dict)
    """The present ``NAME (VMID)`` of unmanaged guests, for the earlier ones in orders."""

    def of(self, name: str) -> str:
        """Return what people read for a subject, also for a part of a guest: ``backup-job/NAME``."""
        kind, _, owner = name.partition("/")
        if kind in _PARTS and owner in self.guests:
            return f"{kind}/{self.of(owner)}"
        label = self.guests.get(name)
        if label is None:
            return self.subjects.get(name, name)
        return f"{label.name} ({label.vmid})" if label.is_shared else label.name

    def beside_vmid(self, name: str) -> str:
        """Return the name for a place that shows the VMID too."""
        return self.guests[name].name if name in self.guests else name

    def text(self, text: str, about: Collection[str] = (), *, is_lasting: bool = False) -> str:
        """Return a message of qlop with the names in PVE. It is ``about`` these subjects.

        Guests have names such as ``files`` or ``test``, so only a word in the place of a name is
        replaced. A lasting text may be read days later.
        """
        if not self.guests:
            return text
        owners = {
            subject.partition("/")[2] for subject in about if subject.partition("/")[0] in _PARTS
        }
        subjects = owners.union(about)

        def shown(match: re.Match[str]) -> str:
            name = match["argument"] or match["name"]
            label = self.guests.get(name)
            if label is None:
                return match[0]
            if match["command"]:
                return match["command"] + label.argument(is_lasting=is_lasting) + match["rest"]
            if match["vmid"]:
                is_same = match["vmid"] == str(label.vmid)
                return f"{label.name} ({label.vmid})" if is_same else match[0]
            if match.string.endswith((f" {label.vmid} (", f" {label.vmid} is "), 0, match.start()):
                return label.name
            return self.of(name) if _is_name(match, is_subject=name in subjects) else name

        return self._pattern.sub(shown, text)

    @cached_property
    def _pattern(self) -> re.Pattern[str]:
        # A message quotes a reason after a colon, or in brackets.
        quotes = sorted(filter(None, self.quotes), key=len, reverse=True)
        quoted = (rf"(?:: |\(){re.escape(quote)}(?!\w)" for quote in quotes)
        return re.compile("|".join((*quoted, _MENTION)))


def _is_name(match: re.Match[str], *, is_subject: bool) -> bool:
    before, after = match.string[: match.start()], match.string[match.end() :]
    if after.startswith(": ") and (not before or before.endswith(". ")):
        return True
    if before.endswith(" changes to ") or after.startswith(_ONLY_OF_GUESTS):
        return True
    if is_subject and (not before or before.endswith(_BEFORE_SUBJECT)):
        return True
    return after.startswith(_AFTER_ANY) and _BEFORE_ANY.fullmatch(before) is not None


NO_LABELS: Final = Labels()
