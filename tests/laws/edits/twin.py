"""The oracle of reverts: the guest equals a twin that saw neither the commit nor its revert."""

from collections.abc import Callable
from dataclasses import dataclass

from tests.laws.edits import facts, manifests
from tests.laws.edits.facts import Seen, general, option_of
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site


@dataclass(frozen=True)
class Difference:
    """A fact in which a guest differs from its twin."""

    fact: str
    guest: Seen
    twin: Seen
    past: list[Seen]
    """The states of the replica since it first ran."""
    by_hand: set[str]
    """The options that people changed in PVE while a reverted commit was in force, left pending,
    or made on a guest that was replaced afterwards."""
    ever_by_hand: set[str]
    was_handed_over: bool
    overtaken: set[str]
    spec: manifests.Spec


def _is_added_disk(one: Difference) -> bool:
    """The twin may have it too: a waiting commit can hold back a disk until its entry is gone."""
    guests = (one.guest.later, one.twin.later)
    files = [fact for fact in facts.differing(*guests) if fact.endswith(".file")]
    if one.fact.startswith(("efidisk", "tpmstate")):  # Its properties are fixed at its creation.
        files.append(f"{option_of(one.fact)}.file")
    added = {option_of(fact) for fact in files if fact not in one.past[0].later}
    if one.fact == "boot.order":  # PVE appends a new CD drive.
        drives = (fact for guest in guests for fact, value in guest.items() if value == "cdrom")
        added |= {option_of(fact) for fact in drives if fact not in one.past[0].later}
        has, should = (
            [slot for slot in guest.get(one.fact, "").split(";") if slot not in added]
            for guest in guests
        )
        return has == should
    return option_of(one.fact) in added or one.fact.startswith("unused")


def _is_grown_disk(one: Difference) -> bool:
    sizes = [guest.later.get(one.fact, "").removesuffix("G") for guest in (one.twin, one.guest)]
    is_size = one.fact.endswith(".size") and all(map(str.isdecimal, sizes))
    return is_size and int(sizes[0]) < int(sizes[1])


def _is_moved_disk(one: Difference) -> bool:
    """A disk that has moved back is a new volume. Without ``storage``, it does not move back."""
    option = option_of(one.fact)
    entries = one.spec.get("disks", ())
    is_named = any(entry.get("slot") == option and "storage" in entry for entry in entries)
    is_free = option.startswith("scsi") and not is_named
    parts = {"file", "format", "storage"} if is_free else {"file", "format"}
    storages = {old.later.get(f"{option}.storage") for old in one.past} - {None}
    return len(storages) > 1 and one.fact in {f"{option}.{part}" for part in parts}


def _is_replaced(one: Difference) -> bool:
    first = one.past[0].vmid
    if one.fact.endswith(".file") and one.guest.vmid != first:  # A moved disk gets a free number.
        names = {
            guest.later.get(one.fact, "").partition("-disk-")[0] for guest in (one.guest, one.twin)
        }
        if len(names) == 1:
            return True
    is_too_late = one.was_handed_over or one.twin.vmid not in {first, one.guest.vmid}
    was_delayed = one.guest.vmid == first != one.twin.vmid  # Only the twin got to its handover.
    return (is_too_late and one.guest.vmid != first) or was_delayed


def _is_pinned(one: Difference) -> bool:
    was_windows = any(old.later.get("ostype", "").startswith("win") for old in one.past)
    names_family = manifests.value_at(one.spec, "machine") in {"pc", "q35"}
    machines = (guest.later.get("machine", "") for guest in (one.twin, one.guest))
    stays = was_windows or names_family
    return one.fact == "machine" and stays and manifests.is_met("machine", *machines)


def _is_new_mac(one: Difference) -> bool:
    was_absent = any(one.fact not in old.later or old.vmid != one.guest.vmid for old in one.past)
    return general(one.fact) == "net#.mac" and was_absent


def _is_corrected(one: Difference) -> bool:
    """Only ``restore`` records the properties of a removed NIC that no manifest has named."""
    option = option_of(one.fact)
    was_removed = any(f"{option}.mac" not in old.later for old in one.past)
    keeps = manifests.value_at(one.spec, "changes.removed") == "keep"
    is_lost = general(option) == "net#" and was_removed and keeps and option in one.ever_by_hand
    return is_lost or option in one.by_hand


def _is_upgrade_off(one: Difference) -> bool:
    """qlop turns the upgrade off with a new instance, and only a manifest turns it on."""
    is_off = one.guest.later.get("ciupgrade") == "0"
    return (
        one.fact == "ciupgrade"
        and is_off
        and not manifests.value_at(one.spec, "cloudInit.upgrade")
    )


EXCEPTIONS: dict[str, Callable[[Difference], bool]] = {
    "An added disk or CD drive": _is_added_disk,
    "A grown disk": _is_grown_disk,
    "A moved disk": _is_moved_disk,
    "A finished replacement": _is_replaced,
    "A secret": lambda one: one.fact in {"cipassword", "env.TOKEN"},
    "The upgrade of packages": _is_upgrade_off,
    "The machine version": _is_pinned,
    "The MAC of a removed NIC": _is_new_mac,
    "A change made in PVE": _is_corrected,
    "A key without an earlier value": lambda one: option_of(one.fact) in one.overtaken,
}
"""What a revert does not undo. ``docs/changes.md`` has the same list."""


def _is_named(site: Site, status, one: Difference) -> bool:
    """Return whether the value stays by the policy or with an added disk, and the status names it."""
    file = f"{option_of(one.fact)}.file"
    is_added = file in one.guest.later and file not in one.past[0].later
    if manifests.value_at(site.spec, "changes.removed") != "keep" and not is_added:
        return False
    row = facts.row_of(one.guest.kind, one.fact)
    names = [option_of(one.fact), *(row.key.split(".")[-1:] if row else ())]
    text = " ".join((status.verdict.note, *status.warnings))
    return any(name in text for name in names)


def compare(site: Site, twin: Site, by_hand: set[str]) -> None:
    """Compare two sites whose guests match."""
    overtaken = site.overtaken | twin.overtaken
    for status, other in zip(site.subjects, twin.subjects, strict=True):
        guest, same = site.guests[status.vmid], twin.guests[other.vmid]
        past = [one for one in site.history if one.index == guest.index]
        past = past[next(at for at, one in enumerate(past) if one.process) :]
        wanted = (manifests.wanted(one.spec, guest.index) for one in (site, twin))
        amended = {option_of(fact) for fact in facts.differing(*wanted) if ".size" not in fact}
        site.reached["twins"] += 1
        replaced = {one.vmid for one in past} - {guest.vmid}
        left_behind = {option for vmid, option in site.scene.by_hand if vmid in replaced}
        for fact in facts.differing(guest.later, same.later):
            one = Difference(
                fact,
                guest,
                same,
                past,
                by_hand | left_behind,
                {option for vmid, option in site.scene.by_hand if vmid == guest.vmid},
                guest.index in site.handed_over,
                overtaken,
                site.spec,
            )
            if name := next((name for name, fits in EXCEPTIONS.items() if fits(one)), ""):
                site.reached[f"not undone: {name.lower()}"] += 1
            elif option_of(fact) in amended:
                site.reached["twins with other remedies"] += 1
            elif _is_named(site, status, one) or _is_named(twin, other, one):
                site.reached["kept and named"] += 1
            else:
                has, should = guest.later.get(fact, ""), same.later.get(fact, "")
                raise LawError("revert", f"{fact} is {has!r}, and the twin has {should!r}")
