"""Say what a new guest still lacks, and which command comes next."""

import asyncio
import shlex
from collections.abc import Iterable
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.doctor import images
from qlop.cli.printing import terminal
from qlop.model.cluster.privileges import Feature
from qlop.model.desired.state import CloneSource, Desired, DesiredGuest, FileSource
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import Observed
from qlop.model.text.line import Span, Tone, line
from qlop.reporting.render.check_result import result_lines


def warn_without_login(want: DesiredGuest) -> None:
    """Warn if the manifest gives nobody a way into the guest."""
    if {"sshkeys", "cipassword", "cicustom"} & want.options.keys() or want.create_options:
        return
    if isinstance(want.source, CloneSource) and not want.source.is_built:
        text = f"{want.name} gets no SSH key. It has only the logins of its template."
    elif want.kind is GuestKind.VM:
        text = f"Nobody can log in to {want.name}: it has no SSH key. Add cloudInit.sshKeys."
    else:
        text = (
            f"Nobody can log in to {want.name}, except with `pct enter` on its node. Add"
            " container.sshKeys before it is created."
        )
    warn(text)


def warn(text: str) -> None:
    """Show a warning about the new guest."""
    terminal.show_on_stderr([line(Span("warning: ", Tone.WARN), text)])


def show_obstacles(
    settings: Settings, desired: Desired, want: DesiredGuest, observed: Observed
) -> None:
    """Show what the token and the cluster lack to create the guest, with the commands for root."""
    features = frozenset({Feature.GUESTS})
    if isinstance(want.source, CloneSource) and want.source.is_built:
        features |= images.FEATURES
    elif isinstance(want.source, FileSource) and want.source.image is not None:
        features |= {Feature.IMAGES}
    for result in asyncio.run(images.problems(settings, desired, features, observed)):
        terminal.show_on_stderr(result_lines(result))


def text(settings: Settings, config: Path | None, root: Path, written: Iterable[str]) -> str:
    """Return how the manifest comes into force."""
    folder = shlex.quote(str(root))
    is_running = daemon_client.ask(settings.socket_file, "status") is not None
    then = options.command_text("status --watch" if is_running else "apply", config)
    if settings.git is not None:
        added = f"git -C {folder} add {shlex.join(written)}"
        return f"qlop uses only pushed commits. Next: `{added}`, commit and push. Then: {then}"
    if root.resolve() != settings.desired_state.resolve():
        return f"qlop applies only {settings.desired_state}. To see the plan of {root}: " + (
            options.command_text(f"plan {folder}", config)
        )
    if is_running:
        return f"The daemon runs, and applies it now. To follow it: {then}"
    return f"Next: {then}"
