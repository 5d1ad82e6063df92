"""Write the ``spec`` of a copy, and say what the copy keeps of its original."""

from collections.abc import Iterator, Mapping

from qlop.cli.new import network, next_steps
from qlop.cli.new.draft import Draft, Spec, mapping, mappings
from qlop.cli.new.original import Original
from qlop.cli.new.wishes import NONE, Wishes
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.manifest.yaml.positions import Yaml
from qlop.model.text.duration import age_text
from qlop.model.times.local_time import utc_text

_OFF: Spec = {"enabled": False}
_NO_BACKUP: Spec = {**_OFF, "needed": False}
_SWITCHED_OFF: Mapping[str, Yaml] = {
    **{key: {**_OFF} for key in ("survive", "ha", "replication", "osUpdates")},
    **{key: [] for key in ("health", "exporters", "disks", "mountPoints")},
}
"""What a copy does not take from the defaults: the care for production, and other disks."""
_OF_ORIGINAL = frozenset({"mac", "address", "gateway", "address6", "gateway6"})


def spec(draft: Draft, original: Original) -> Spec:
    """Return the keys of the copy. It gets all others from its backup.

    Raises:
        CommandError: if a wish is not possible.
    """
    wishes, kind, volume = draft.wishes, str(original.spec["type"]), original.backup.volume
    found: Spec = {"profiles": [*wishes.profile]} if wishes.profile else {}
    backup: Yaml = {"volume": volume, "storage": wishes.storage} if wishes.storage else volume
    found |= {"type": kind, "source": {"backup": backup}}
    cpu = mapping(original.spec.get("cpu"))
    if cores := (cpu.get("cores") if wishes.cores is None else wishes.cores):
        found["cpu"] = {"cores": cores}
    found["memory"] = wishes.memory or original.spec["memory"]
    found["networks"] = [*_cards(draft, original)]
    if wishes.address and kind == "vm":
        found["cloudInit"] = {}
    base = draft.inherited(kind)
    for key, off in _SWITCHED_OFF.items():
        if key in base and not wishes.profile:
            found[key] = off
    if wishes.backup not in {"", NONE}:
        return found | draft.backup(mapping(base.get("backup")), found)
    return found | {"backup": {**_NO_BACKUP}}


def _cards(draft: Draft, original: Original) -> list[Spec]:
    """Return the cards of the copy. Only the first one can get a fixed address."""
    wishes, is_vm = draft.wishes, original.spec["type"] == "vm"
    theirs = mappings(original.spec.get("networks"))
    cards = [_card(card, wishes, is_vm=is_vm) for card in theirs]
    if not cards or (is_vm and not wishes.address and not wishes.gateway):
        return cards
    if is_vm and "cloudInit" not in original.spec:
        raise CommandError(
            f"{original.name} has no cloud-init, so qlop can't give its copy an address.",
            "Leave out --address, and choose another network with --vlan or --bridge.",
        )
    first = network.choose(wishes, cards[0], draft.observed, draft.addresses, draft.dialog)
    return [first, *cards[1:]]


def _card(theirs: Spec, wishes: Wishes, *, is_vm: bool) -> Spec:
    """Return a card in the wished network. Each card moves, or the copy would reach production."""
    card = {key: value for key, value in theirs.items() if key not in _OF_ORIGINAL}
    if wishes.bridge:
        card["bridge"] = wishes.bridge
    if wishes.vlan is not None:
        card.pop("trunks", None)
        card["vlan"] = wishes.vlan
    if not is_vm and "address" in theirs:  # PVE sets the address inside a container.
        card["address"] = network.DHCP
    return card


def show_notes(original: Original, copy: Spec) -> None:
    """Say which data the copy gets, and warn if it is in the network of its original."""
    show_data(original)
    if copy["backup"] == _NO_BACKUP:
        terminal.show_note("qlop makes no backups of the copy, and raises no alarm about that.")
    theirs = {_network(card) for card in mappings(original.spec.get("networks"))}
    if not theirs.isdisjoint(map(_network, mappings(copy["networks"]))):
        next_steps.warn(
            f"The copy is in the network of {original.name}. It keeps its passwords and jobs, and"
            " perhaps its address. So qlop asks before it starts the copy. To give it another"
            " network, use --vlan or --bridge."
        )


def show_data(original: Original) -> None:
    """Say which data the copy gets."""
    for note in _data_notes(original):
        terminal.show_note(note)


def _data_notes(original: Original) -> Iterator[str]:
    yield (
        f"The copy gets the backup of {utc_text(original.backup.taken_at)}, made"
        f" {age_text(original.age)} ago."
    )
    if not original.is_new and original.is_managed:
        yield "For the present data, repeat this command with --refresh --backup-first."
    elif not original.is_new:
        yield "For the present data, make a backup in PVE, and repeat this command with --refresh."
    if original.backup.reason:
        yield f"This backup is in doubt: {original.backup.reason}"
    if original.unread:
        yield f"A newer backup may be on {', '.join(original.unread)}, which could not be read."
    if original.left_out:
        yield f"The backup does not have the data of {', '.join(original.left_out)}."


def _network(card: Spec) -> tuple[Yaml, Yaml]:
    return card.get("bridge"), card.get("vlan")
