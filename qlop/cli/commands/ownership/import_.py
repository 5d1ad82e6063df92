"""``qlop import``: write manifests for existing guests that have none.

Only an import with a NAME needs a cycle, so the modules of the cycle are imported late.
"""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.cli.client import daemon_cycle
from qlop.cli.ownership import existing, import_changes
from qlop.cli.printing import status_line, terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules import adopting
from qlop.cycle.observer.observer import Observer
from qlop.daemon.wiring import reading
from qlop.features.discovery.run.listed import loaded_from
from qlop.manifest.export import write_manifests
from qlop.manifest.load import load
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.history.folds.fold import fold
from qlop.model.history.observation_lag import as_of_observation
from qlop.model.history.records import History
from qlop.model.ids import ClusterName, NodeName, PoolId, VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import first_names
from qlop.model.observed.listed_checks import guests_of
from qlop.model.observed.state import Observed
from qlop.model.orders.active_orders import Orders
from qlop.model.reading import Known
from qlop.model.text.json_value import Document
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.units import counted
from qlop.model.value_class import value_class
from qlop.reporting.render.finding import findings_lines
from qlop.reporting.render.preview import adoption_document, adoption_lines
from qlop.write_back.importing import import_files, import_selection
from qlop.write_back.importing.import_files import Grouping, Import
from qlop.write_back.importing.import_selection import Choice
from qlop.write_back.keep.choice import managed_guest, resolved

OBSERVATIONS_MAX = 3
"""Later observations contain lost answers, and the results of actions that ended meanwhile."""
READS_MAX = 60
"""One observation reads configurations for 15 seconds at most. 60 of them read 10,000 guests."""

Name = Annotated[
    str | None, typer.Argument(metavar="NAME", help="An unmanaged guest that needs a manifest.")
]
Checkout = Annotated[
    Path | None,
    typer.Option(
        "--checkout",
        metavar="DIR",
        help="With NAME: your clone of the manifests. The default is the clone that"
        " contains the current directory.",
    ),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Show the result, and write no file.")]
All = Annotated[bool, typer.Option("--all", help="All unmanaged guests.")]
Pools = Annotated[
    list[str] | None,
    typer.Option("--pool", help="Guests of this pool. May be given several times."),
]
Tags = Annotated[list[str] | None, typer.Option("--tag", help="Guests with this tag.")]
Nodes = Annotated[list[str] | None, typer.Option("--node", help="Guests on this node.")]
VmIds = Annotated[list[int] | None, typer.Option("--vmid", help="The guest with this VMID.")]
Profiles = Annotated[
    list[str] | None,
    typer.Option(
        "--profile",
        help="Let the manifests inherit from this profile. They then contain only the"
        " values that differ from it.",
    ),
]
Out = Annotated[
    Path | None,
    typer.Option(
        "--out",
        "-o",
        help="Write the files into this directory. Without this option, `qlop import NAME` writes"
        " beside your other manifests, and --all, --pool, --tag, --node and --vmid only print.",
    ),
]
GroupBy = Annotated[
    Grouping,
    typer.Option(
        "--group-by", help="Write one file for each guest, for each pool, or for each node."
    ),
]
Force = Annotated[bool, typer.Option("--force", help="Overwrite existing files.")]
ClusterOption = Annotated[
    str,
    typer.Option(
        "--cluster",
        metavar="NAME",
        help="The name of the cluster, if the manifests do not have it yet.",
    ),
]


def import_guests(
    name: Name = None,
    *,
    everything: All = False,
    pool: Pools = None,
    tag: Tags = None,
    node: Nodes = None,
    vmid: VmIds = None,
    profile: Profiles = None,
    out: Out = None,
    group_by: GroupBy = Grouping.GUEST,
    force: Force = False,
    notes: options.Notes = False,
    checkout: Checkout = None,
    dry_run: DryRun = False,
    cluster: ClusterOption = existing.DEFAULT_CLUSTER,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Write manifests for existing guests, and check that adopting them changes nothing.

    The command changes nothing in the cluster, and commits nothing. If you select guests with
    several options, a guest must match all of them. For a change of a managed guest, use `qlop keep`.

    Exit codes: 0 all guests have a manifest, 3 some guests were left out (the command says why),
    1 no manifest was written.
    """
    has_choice = bool(everything or pool or tag or node or vmid)
    _check_usage(name, has_choice=has_choice, is_for_one=checkout is not None)
    choice = Choice(
        vmids=frozenset(map(VmId, vmid or ())),
        pools=frozenset(map(PoolId, pool or ())),
        nodes=frozenset(map(NodeName, node or ())),
        tags=frozenset(name.lower() for name in tag or ()),
    )
    settings = options.settings_of(config, overrides)
    tree = _checked(_manifests_in_force(settings), profile or ())
    known_cluster = write_manifests.cluster_name(load(tree)) if name else ""
    if name and known_cluster:
        _refuse_managed(settings, name)
    if name and out is None:
        root = import_changes.own_directory(settings, checkout, known_cluster)
        tree = _checked(existing.existing_manifests(root), profile or ())
        out = root / import_files.usual_folder(tree)
    request = _Request(
        name=name or "",
        everything=everything,
        with_notes=notes,
        profiles=tuple(profile or ()),
        cluster=cluster,
        out=None if dry_run else out,
        group_by=group_by,
        force=force,
        as_json=as_json,
    )
    return _write_new(settings, tree, choice, request)


def import_for_setup(config: Path, out: Path, cluster: str) -> None:
    """Write the first manifests of a site: its Cluster document, and all guests."""
    settings = options.settings_of(config, None)
    tree = _checked(_manifests_in_force(settings), ())
    _write_new(
        settings,
        tree,
        Choice(),
        _Request(everything=True, cluster=cluster, out=out),
    )


@value_class
class _Request:
    """The options of an import of unmanaged guests. Without ``out``, it only prints."""

    name: str = ""
    with_notes: bool = False
    everything: bool
    profiles: tuple[str, ...] = ()
    cluster: str
    out: Path | None
    group_by: Grouping = Grouping.GUEST
    force: bool = False
    as_json: bool = False


def _write_new(settings: Settings, tree: SourceTree, choice: Choice, request: _Request) -> int:
    """Write manifests for unmanaged guests, and return the exit code."""
    name = request.name
    out = request.out
    observed, history, orders = asyncio.run(_read_everything(settings, name))
    if problem := import_selection.incomplete_reason(observed):
        terminal.show_on_stderr(_gap_lines(observed))
        raise CommandError(f"{problem}; nothing was written", "try again when it can be read")
    if name:
        choice = Choice(vmids=frozenset({_vmid_of(name, observed)}))
    with status_line.showing(lambda: "writing and checking the manifests"):
        found = import_files.imported(
            tree,
            _with_listed_checks(observed, settings),
            history,
            choice,
            with_notes=request.with_notes,
            profiles=request.profiles,
            cluster=ClusterName(request.cluster),
            orders=orders,
            may_write=settings.keep.write,
        )
    texts = import_files.files_of(found, request.group_by)
    if out is not None:
        write_files(out, texts, force=request.force)
    if request.as_json:
        terminal.show_json(_document(found))
    elif out is None:
        terminal.show_text("---\n".join(texts.values()))
    unknown = import_selection.unknown_names(choice, observed)
    terminal.show_on_stderr(summary_lines(found, observed, unknown, out, is_named=bool(name)))
    terminal.show_on_stderr(_changed_lines(history) if request.everything else [])
    if not found.manifests:
        return options.ERROR
    is_complete = not unknown and all(skipped.is_needless for skipped in found.skipped)
    return options.CONVERGED if is_complete else options.HELD


def _with_listed_checks(observed: Observed, settings: Settings) -> Observed:
    """Return the cluster with the entries of the file of checks, which the manifests take along."""
    path = settings.checks_file
    try:
        entries = loaded_from(path).entries
    except FileNotFoundError, NotADirectoryError:
        entries = ()
    except OSError:
        entries = None
    if entries is None:
        terminal.show_note(
            f"{path} has errors or is unreadable, so the manifests lack its checks."
        )
    return replace(observed, listed_checks=guests_of(entries or (), observed.guests))


def _changed_lines(history: History) -> list[Line]:
    """Return the command for managed guests, which a selection of guests leaves out."""
    keep = command("qlop", "keep", "--all")
    text = Remedy("To keep what people have changed in PVE on managed guests: ", keep)
    return [line(text)] if history.watched else []


def _check_usage(name: str | None, *, has_choice: bool, is_for_one: bool) -> None:
    if not (has_choice or name):
        raise typer.BadParameter(
            "choose the guests: --all, --pool, --tag, --node or --vmid, or a NAME"
        )
    if has_choice and (name or is_for_one):
        raise typer.BadParameter(
            "NAME and --checkout are for one guest. Leave out --all, --pool, --tag, --node and --vmid"
        )


def _manifests_in_force(settings: Settings) -> SourceTree:
    if settings.git is None:
        return existing.existing_manifests(settings.desired_state)
    from qlop.daemon.wiring import manifest_sources

    return existing.or_empty(
        asyncio.run(manifest_sources.fetched_manifests(settings.git, settings.git.ref))
    )


def _checked(tree: SourceTree, profiles: Iterable[str]) -> SourceTree:
    if errors := existing.manifest_errors(tree, profiles):
        terminal.show_on_stderr(findings_lines(errors))
        raise CommandError(
            "the existing manifests have errors; correct them first", "qlop validate"
        )
    return tree


def _refuse_managed(settings: Settings, name: str) -> None:
    """Raise ``CommandError`` if a person means a guest that has a manifest."""
    from qlop.cli.own_reads import read_cluster
    from qlop.prediction.preview import problem_of

    result, _ = read_cluster.read(settings, names=[name])
    if result.inputs is None or result.plan is None or not result.status.quorate:
        raise CommandError(f"{problem_of(result)}; nothing was written")
    named = resolved(result.inputs, result.plan, name)
    if managed_guest(result.inputs, result.plan, named.name) is not None:
        raise CommandError(
            f"{name} has a manifest already; nothing was written",
            Remedy("To keep what people have changed in PVE: ", command("qlop", "keep", name)),
        )


def _vmid_of(name: str, observed: Observed) -> VmId:
    found = sorted(adopting.vmids_named(name, observed))
    if not found:
        raise CommandError(f"no guest has the name or VMID {name}", "qlop status --all")
    if len(found) > 1:
        listed = ", ".join(map(str, found))
        raise CommandError(f"{name} fits the guests {listed}", "write the VMID instead")
    return found[0]


async def _read_everything(settings: Settings, name: str) -> tuple[Observed, History, Orders]:
    """Return the cluster with all readable configurations, the history, and the orders.

    The journal is read after the cluster, so it knows all actions of qlop that the observation
    may show. If an action ended meanwhile, its guest is read again. After the last observation
    such an action counts as in flight.
    """
    async with reading.without_plans(settings) as parts:
        observer, clock = parts.observer, parts.clock
        changed: list[VmId] = []
        observations = 0
        while True:
            asked_at = clock.now()
            if name and not observations and (seen := daemon_cycle.take(settings, name)):
                assert seen.inputs is not None, "the daemon has read the cluster"
                observer.starts_from = seen.inputs.observed
            for vmid in changed:
                observer.touch(vmid)
            with status_line.showing(lambda: status_line.reading_text(observer)):
                observed = await _read_configurations(observer)
            history = fold(parts.records())
            changed = _changed_since(history, asked_at)
            observations += 1
            if observations == OBSERVATIONS_MAX or (observed.complete and not changed):
                history = as_of_observation(history, asked_at)
                return observed, history, parts.order_watch.read()


async def _read_configurations(observer: Observer) -> Observed:
    """Return the cluster with all readable configurations."""
    # The name of the cluster only matters for snapshots, and an import needs none.
    wanted = WantedReads(cluster=ClusterName(""), snapshots_of=frozenset(), node_zones=True)
    observed = await observer.observe(wanted)
    unread = _unread(observed)
    for _ in range(READS_MAX):
        if not unread:
            break
        observed = await observer.observe(wanted)
        before, unread = unread, _unread(observed)
        if unread == before:
            break
    return observed


def _unread(observed: Observed) -> int:
    return sum(not isinstance(guest.config, Known) for guest in observed.guests.values())


def _changed_since(history: History, asked_at: datetime) -> list[VmId]:
    """Return the guests whose actions ended while the cluster was being read."""
    in_flight = as_of_observation(history, asked_at).inflight.items()
    ended = [running.intended for action, running in in_flight if action not in history.inflight]
    return [vmid for intended in ended for vmid in intended.touches]


def write_files(out: Path, texts: Mapping[Path, str], *, force: bool) -> None:
    """Write all files. Without ``force``, write none if one of them exists.

    Raises:
        CommandError: if a file exists.
        OSError: if a file can't be written.
    """
    if link := next((out / path for path in texts if (out / path).is_symlink()), None):
        remedy = "remove it, or use another directory with --out"
        raise CommandError(f"{link} is a symlink; nothing was written", remedy)
    taken = [path for path in texts if (out / path).exists()]
    if taken and not force:
        listed = ", ".join(map(str, taken[:5])) + (" and more" if len(taken) > 5 else "")
        raise CommandError(
            f"{out} already has {listed}; nothing was written",
            "use --force, or another directory with --out",
        )
    out.mkdir(parents=True, exist_ok=True)
    for path, text in texts.items():
        part = out / f".{path.name}.part"
        part.write_text(text, encoding="utf-8")
        part.replace(out / path)


def summary_lines(
    found: Import,
    observed: Observed,
    unknown: Iterable[str],
    out: Path | None,
    *,
    is_named: bool = False,
) -> list[Line]:
    """Return a summary: how many manifests match, which do not, and which guests are left out."""
    lines = _gap_lines(observed)
    lines += [line(error) for error in unknown]
    lines += [
        line(
            Span("left out: ", Tone.WARN),
            f"{skipped.guest.name or 'guest without a name'} ({skipped.guest.vmid}): {skipped.why}",
        )
        for skipped in found.skipped
    ]
    if without_notes := [manifest.service for manifest in found.manifests if manifest.lacks_notes]:
        text = f"The notes of {first_names(without_notes, 5)} stay in PVE, because notes often contain passwords."
        lines.append(line(text, " To write them, add --notes."))
    if stopped := [manifest.service for manifest in found.manifests if manifest.may_be_down]:
        text = (
            f"{first_names(stopped, 5)} should start at boot, but got `power: stopped`. If a guest"
            " has crashed, write `power: running` before you adopt it."
        )
        lines.append(line(Span("not running: ", Tone.WARN), text))
    differing = [preview for preview in found.previews.values() if not preview.fits]
    lines += adoption_lines(differing)
    count = len(found.manifests)
    if not count:
        return [*lines, line("no guest to import")]
    fitting = len(found.previews) - len(differing)
    left_out = len(found.skipped)
    where = f" in {out}" if out is not None else ""
    lines.append(
        line(
            f"{counted(count, 'manifest')}{where}: ",
            Span(f"{counted(fitting, 'guest')} can be adopted without a change", Tone.GOOD),
            Span(f"; {len(differing)} can't", Tone.WARN) if differing else "",
            Span(f"; {left_out} left out", Tone.WARN) if left_out else "",
        )
    )
    if out is not None and is_named:
        service = found.manifests[0].service
        lines.append(
            line(f"Next: check {service}.yaml, commit it, then run `qlop adopt {service}`")
        )
    elif out is not None:
        lines.append(
            line("Next: check the files, commit them, then run `qlop adopt --all --dry-run`")
        )
    return lines


def _gap_lines(observed: Observed) -> list[Line]:
    return [line(Span("gap: ", Tone.WARN), gap) for gap in observed.gaps]


def _document(found: Import) -> Document:
    return {
        "manifests": [
            {"service": manifest.service, "vmid": manifest.guest.vmid, "text": manifest.text}
            for manifest in found.manifests
        ],
        "proofs": [adoption_document(preview) for preview in found.previews.values()],
        "skipped": [{"vmid": skipped.guest.vmid, "why": skipped.why} for skipped in found.skipped],
    }
