"""``qlop new``: write the manifest of a new VM or container."""

import re
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli import options
from qlop.cli.new.wishes import Wishes
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.text.line import line

if TYPE_CHECKING:
    from qlop.cli.new.read_offer import Offer
    from qlop.manifest.load import Loaded
    from qlop.model.desired.manifest_files import SourceTree

Name = Annotated[str, typer.Argument(help="Name of the service and of its guest.")]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Ask nothing, and use the defaults.")]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Only print the manifest.")]


def new(
    name: Name,
    directory: options.Directory = None,
    *,
    wishes: Wishes,
    yes: Yes = False,
    dry_run: DryRun = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
) -> int:
    """Write a short manifest for a new VM or container.

    The command chooses a storage and a bridge that your cluster has. It asks for the address and
    for a backup, and also for an SSH key if it finds none. It never replaces an existing file.

    With `--copy-of`, the guest is a copy with the memory, cores and network cards of its original.
    A VM keeps the address inside its system, so choose another network with `--vlan` or `--bridge`.
    To give the copy newer data, repeat the command with `--refresh`, which edits its file.

    A running daemon creates the guest at once. Without a daemon, run `qlop apply`. If your
    manifests are in git, run this command in your clone, and then commit and push the file.
    """
    from qlop.cli.new import (
        addresses,
        archives,
        checks,
        copy_draft,
        next_steps,
        original,
        read_offer,
    )
    from qlop.cli.new import directory as folders
    from qlop.cli.new.draft import Draft
    from qlop.cli.order_options import OrderOptions
    from qlop.cli.setup.dialog import Dialog
    from qlop.manifest.export.text import short_text
    from qlop.manifest.export.write_manifests import entries_of
    from qlop.manifest.load import load

    _check_usage(name, wishes, dry_run=dry_run)
    settings = options.settings_of(config, overrides)
    root = folders.root_of(settings, directory)
    given = OrderOptions(reason=f"for the copy {name}", config=config, overrides=overrides)

    def renewed(found: original.Original) -> original.Original:
        if not wishes.backup_first:
            return found
        return original.back_up(settings, wishes.copy_of, found, given)

    if wishes.refresh:
        from qlop.cli.prepare import copy_refresh
        from qlop.cli.prepare.manifests import Manifests

        manifests = Manifests(root)
        manifests.checked()
        copy_refresh.edit(manifests, name, original.read(settings, wishes.copy_of), renewed)
        if manifests.changed and not dry_run:
            manifests.write()
            terminal.show_on_stderr(
                [line(next_steps.text(settings, config, root, manifests.changed))]
            )
        return options.CONVERGED
    path = str(folders.folder_of(root, directory) / f"{name}.yaml")
    tree, loaded = _manifests(root, wishes)
    may_be_fixed = wishes.address != "dhcp" and bool(
        wishes.address or Dialog(says_yes=yes).can_ask
    )
    offer = read_offer.read(settings, asks_guests=may_be_fixed)
    texts = _cluster_file(loaded, offer, may_write=settings.keep.write)
    if texts and settings.git is not None and directory is None:
        raise CommandError(
            f"{root} has no Cluster document, so it may be another repository.",
            f"If it is the right one, give its directory: qlop new {name} {root}",
        )
    loaded = load(tree.with_files(texts), loaded)
    checks.check_name(name, loaded, offer.observed)
    folders.check_new(*(root / one for one in (*texts, path)))
    draft = Draft(
        wishes=wishes,
        entries=entries_of(loaded),
        observed=offer.observed,
        addresses=addresses.find(offer, tree, loaded.desired),
        dialog=Dialog(says_yes=yes),
    )
    copied = renewed(original.read(settings, wishes.copy_of)) if wishes.copy_of else None
    spec = copy_draft.spec(draft, copied) if copied else draft.spec()
    text = short_text("Service", name, spec)
    texts[path] = f"{texts[path]}---\n{text}" if path in texts else text
    loaded = load(tree.with_files(texts), loaded)
    desired, want = checks.checked(name, text, loaded, offer.observed)
    if not dry_run:
        folders.write(root, texts)
        terminal.show_note(f"Written: {', '.join(str(root / one) for one in texts)}")
    terminal.show_text("---\n".join(texts.values()) if dry_run else text)
    if copied:
        copy_draft.show_notes(copied, spec)
    else:
        next_steps.warn_without_login(want)
    next_steps.show_obstacles(settings, desired, want, offer.observed)
    if "source" in spec and not wishes.image:
        archives.show_present(settings, want, offer.observed)
    if not dry_run:
        terminal.show_on_stderr([line(next_steps.text(settings, config, root, texts))])
    return options.CONVERGED


def _check_usage(name: str, wishes: Wishes, *, dry_run: bool) -> None:
    from qlop.manifest.schema.values.pve_limits import LABEL_PATTERN

    if not re.fullmatch(LABEL_PATTERN, name):
        raise typer.BadParameter(
            f"{name!r} is not a valid name. Write up to 63 lower-case letters, digits and hyphens."
        )
    if wishes.image and wishes.template:
        raise typer.BadParameter("--image can't be used with --template")
    if (wishes.refresh or wishes.backup_first) and not wishes.copy_of:
        raise typer.BadParameter("--refresh and --backup-first need --copy-of")
    if wishes.backup_first and dry_run:
        raise typer.BadParameter("--backup-first can't be used with --dry-run")
    own = (
        wishes.container,
        wishes.image,
        wishes.template,
        wishes.disk,
        wishes.user,
        wishes.ssh_key,
    )
    if wishes.copy_of and any(own):
        raise typer.BadParameter(
            "A copy has the system, the disks and the logins of its original. Leave out"
            " --container, --image, --template, --disk, --user and --ssh-key."
        )


def _manifests(root: Path, wishes: Wishes) -> tuple[SourceTree, Loaded]:
    from qlop.cli.ownership import existing
    from qlop.manifest.load import load
    from qlop.reporting.render.finding import findings_lines

    tree = existing.existing_manifests(root)
    loaded = load(tree)
    if errors := existing.manifest_errors(tree, wishes.profile or (), loaded):
        terminal.show_on_stderr(findings_lines(errors))
        raise CommandError("Nothing was written. Correct these errors first.")
    return tree, loaded


def _cluster_file(loaded: Loaded, offer: Offer, *, may_write: bool) -> dict[str, str]:
    """Return a file with the Cluster document, if the manifests have none."""
    from qlop.cli.ownership.existing import DEFAULT_CLUSTER
    from qlop.manifest.export import write_manifests
    from qlop.model.ids import ClusterName

    if write_manifests.cluster_name(loaded):
        return {}
    from qlop.write_back.importing.import_files import CLUSTER_FILE  # It loads the planner.

    name = ClusterName(offer.name.lower() or DEFAULT_CLUSTER)
    text = write_manifests.cluster_text(name, offer.observed, may_write=may_write)
    return {CLUSTER_FILE: text}
