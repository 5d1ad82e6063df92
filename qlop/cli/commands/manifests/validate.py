"""``qlop validate``: check the manifests."""

import asyncio
from pathlib import Path
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import paths
from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.settings import setting_text
from qlop.cycle.controller.manifests import reader_process
from qlop.model.desired.state import Desired
from qlop.model.messages.finding import Finding, Severity
from qlop.model.text.line import Span, Tone
from qlop.model.units import counted
from qlop.ports import ErrorKind, PortError
from qlop.reporting.render.finding import finding_document, findings_lines
from qlop.sources import tree_process

Live = Annotated[
    bool,
    typer.Option(
        "--live",
        help="Check the manifests against the cluster too: bridges, storages,"
        " templates, files, pools, processor cores and memory. Nothing is"
        " changed.",
    ),
]


def validate(
    directory: options.Directory = None,
    *,
    live: Live = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """Check manifests. With `--live`, also check them against the cluster.

    In a clone of the repository, the directory is optional.
    """
    root = options.manifests_of(directory or _in_clone(config, overrides), config, overrides)
    if _has_folder(config, overrides):
        loaded = asyncio.run(reader_process.read_once(root))
    else:
        tree = tree_process.load(root, read=tree_process.as_commit)
        loaded = asyncio.run(reader_process.read_once(tree))
    findings = loaded.findings
    if live and loaded.desired is not None:
        settings = options.settings_of(config, overrides).with_directory(root)
        findings += asyncio.run(_live_findings(settings, loaded.desired))
    is_valid = loaded.desired is not None and not any(
        finding.severity is Severity.ERROR for finding in findings
    )
    code = options.CONVERGED if is_valid else options.ERROR
    if as_json:
        terminal.show_json(
            {
                "valid": is_valid,
                "revision": loaded.desired.revision if loaded.desired else None,
                "services": len(loaded.desired.services) if loaded.desired else 0,
                "guests": len(loaded.desired.guests) if loaded.desired else 0,
                "findings": [finding_document(finding) for finding in findings],
            }
        )
        return code
    terminal.show(findings_lines(findings))
    if loaded.desired is not None and is_valid:
        services, guests = loaded.desired.services, loaded.desired.guests
        count = f"{counted(len(services), 'service')}, {counted(len(guests), 'guest')}"
        terminal.say(Span("valid", Tone.GOOD), f": {count} in {root}")
    return code


def _has_folder(config: Path | None, overrides: list[str] | None) -> bool:
    """Return whether the daemon of this machine reads a directory, and no commits."""
    if options.git_url_of(config, overrides) is not None:
        return False
    return (
        bool(options.path_of("desired_state", config, overrides)) or paths.DESIRED_STATE.exists()
    )


def _in_clone(config: Path | None, overrides: list[str] | None) -> Path | None:
    """Return the manifests in the clone here. None if this machine has a directory for them."""
    here = Path.cwd()
    top = next((one for one in (here, *here.parents) if (one / ".git").exists()), None)
    if top is None:
        return None
    if options.git_url_of(config, overrides) is not None:
        return top / (setting_text.find("git.path", config, options.overrides_of(overrides)) or "")
    if _has_folder(config, overrides):
        return None
    usual = top / paths.DESIRED_STATE.name
    return usual if usual.is_dir() else here


async def _live_findings(settings: Settings, desired: Desired) -> tuple[Finding, ...]:
    """Return a finding for everything that these manifests need and the cluster does not have.

    Raises:
        PortError: if the cluster can't be read completely.
    """
    from qlop.cli.own_reads import read_cluster
    from qlop.cycle.planner import live_check

    observed = await read_cluster.read_site(settings, desired)
    if not observed.complete:
        reason = "; ".join(observed.gaps) or "the cluster could not be read completely"
        raise PortError(ErrorKind.TRANSIENT, reason)
    return live_check.check(desired, observed)
