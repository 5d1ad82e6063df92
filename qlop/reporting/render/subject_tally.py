"""Count the subjects of a plan by their kinds: ``9 guests and 4 files``."""

from collections import Counter
from collections.abc import Iterable, Mapping

from qlop.model.guest.build_mark import template_in_name
from qlop.model.subject import SubjectKind, parse_subject
from qlop.model.units import counted

_GUEST = "guest"
_NOUNS: Mapping[SubjectKind, str] = {
    SubjectKind.GUEST: _GUEST,
    SubjectKind.SERVICE: "service",
    SubjectKind.NODE: "node",
    SubjectKind.POOL: "pool",
    SubjectKind.BACKUP_JOB: "backup job",
    SubjectKind.RETENTION: "retention rule",
    SubjectKind.ACCESS: "firewall rule set",
    SubjectKind.FILE: "file",
    SubjectKind.ROUTE: "route",
    SubjectKind.PROVISION: "provisioning run",
    SubjectKind.OS_UPDATES: "update run",
    SubjectKind.FILE_SYSTEMS: "file system change",
    SubjectKind.IMAGE: "file",
    SubjectKind.TEMPLATE: "template",
    SubjectKind.SURVIVE: "failover setup",
    SubjectKind.REPLICATION: "replication job",
    SubjectKind.HA_RESOURCE: "HA resource",
    SubjectKind.HA_RULE: "HA rule",
    SubjectKind.HA_GROUP: "HA group",
}


def text(subjects: Iterable[str]) -> str:
    """Return the number of each kind, the guests first."""
    counts = _counts(subjects)
    nouns = sorted(counts, key=lambda noun: (noun != _GUEST, noun))
    return " and ".join(counted(counts[noun], noun) for noun in nouns)


def with_verb(subjects: list[str], verb: str) -> str:
    """Return ``1 guest waits``, or ``2 guests wait``."""
    ending = "s" if _counts(subjects).total() == 1 else ""
    return f"{text(subjects)} {verb}{ending}"


def _counts(subjects: Iterable[str]) -> Counter[str]:
    return Counter(noun for noun, _ in set(map(_thing, subjects)))


def _thing(subject: str) -> tuple[str, str]:
    """Return the noun and the name of a subject. All VMs of a template are that one template."""
    if template := template_in_name(subject):
        return _NOUNS[SubjectKind.TEMPLATE], template
    about = parse_subject(subject)
    return (_GUEST, subject) if about is None else (_NOUNS[about.kind], about.name)
