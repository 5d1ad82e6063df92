"""Write the newest backup of its original into the manifest of a copy."""

from collections.abc import Callable

from qlop.cli.new import copy_draft
from qlop.cli.new.original import Original
from qlop.cli.prepare.manifests import Manifests
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.manifest.export.write_manifests import entries_of
from qlop.manifest.yaml.paths import value_at
from qlop.model.addresses.copies import vmid_in

_KEYS = ("source.backup", "source.backup.volume")
"""The short and the long form."""


def edit(
    manifests: Manifests, name: str, original: Original, renewed: Callable[[Original], Original]
) -> None:
    """Edit the manifest without writing it. ``renewed`` may make a backup, after all checks.

    Raises:
        CommandError: if the service is no copy of this guest.
    """
    key, volume = _source(manifests, name)
    if name == original.name or vmid_in(volume) not in original.vmids:
        raise CommandError(
            f"{name} is no copy of {original.name}, so nothing was written. Its source is {volume}.",
            "Name its original with --copy-of. To copy another guest, edit source.backup by hand.",
        )
    original = renewed(original)
    copy_draft.show_data(original)
    if volume == original.backup.volume:
        terminal.show_note(f"The manifest of {name} has this backup already. Nothing was written.")
        return
    manifests.put("Service", name, key, original.backup.volume)
    manifests.checked()
    terminal.show_text("".join(f"{one}\n" for one in manifests.differences()))
    terminal.show_note(
        f"A new guest replaces {name} and its present data. qlop asks for your approval first,"
        " unless `changes` allows that. The old copy stays in PVE, stopped."
    )


def _source(manifests: Manifests, name: str) -> tuple[str, str]:
    """Return the key that has the backup of a service, and its value."""
    for entry in entries_of(manifests.loaded):
        if (entry.kind, entry.name) == ("Service", name):
            for key in _KEYS:
                volume = value_at(entry.document.data, ("spec", *key.split(".")))
                if isinstance(volume, str):
                    return key, volume
    raise CommandError(
        f"{manifests.root} has no service {name} with source.backup, so nothing was written.",
        "Give the name of an existing copy. For a new copy, leave out --refresh.",
    )
