"""``qlop demo``: run qlop on a simulated cluster, live."""

import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Annotated

import typer

from qlop.adapters.settings.values import DEFAULT_LISTEN_PORT
from qlop.adapters.system import workers
from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.demo import demo_end, demo_setup, demo_signals
from qlop.cli.demo.demo_setup import DemoSetup
from qlop.cli.demo.demo_story import Story
from qlop.cli.demo.demo_view import DemoStatus, View, event_key, parse_status, view_for
from qlop.cli.printing import terminal
from qlop.model.text.json_value import Document, documents_in
from qlop.model.text.line import Span, Tone, line

POLL_S = 1.0
ONCE_LIMIT_S = 900.0
"""With ``--once`` the demo takes a minute, and much longer on a busy machine or with real guests."""
HELD_TIMEOUT_S = 90.0
"""If nothing happens for so long, the remaining guests are held until a person acts."""
EMPTY_START = (
    "The cluster has no templates and no files. qlop downloads them from a simulated mirror.",
    "Containers start first. VMs wait until their template is built, tested and copied.",
)

Once = Annotated[
    bool, typer.Option("--once", help="End when all guests match, and are backed up.")
]
Keep = Annotated[bool, typer.Option("--keep", help="Keep the working directory.")]
WithMonitoring = Annotated[
    bool, typer.Option("--monitoring", help="Also run Prometheus and Alertmanager.")
]
Real = Annotated[
    bool, typer.Option("--real", help="Run real programs in the VMs, and open SIMRS to a browser.")
]
Port = Annotated[
    int,
    typer.Option("--port", metavar="PORT", min=0, max=65535, help="Port of the status page."),
]
Speed = Annotated[
    float,
    typer.Option(
        "--speed", metavar="FACTOR", min=0.1, max=100, help="Speed of tasks, guests and HA."
    ),
]
Manifests = Annotated[
    Path, typer.Option("--desired-state", metavar="DIR", help="Manifests to copy and apply.")
]
Directory = Annotated[
    Path | None,
    typer.Option(
        "--directory",
        metavar="DIR",
        help="Working directory, kept afterwards.",
        show_default=False,
    ),
]


@dataclass(slots=True, kw_only=True)
class _Progress:
    """What the demo has shown so far, and when something last happened."""

    started_s: float = field(default_factory=time.monotonic)
    active_s: float = field(default_factory=time.monotonic)
    events: set[str] = field(default_factory=set)
    story: Story = field(default_factory=Story)
    status: DemoStatus | None = None
    approved: set[str] = field(default_factory=set)
    was_converged: bool = False
    backups: frozenset[str] | None = None
    """The guests whose first backup the demo waits for. None before it has ordered them."""
    restore_tests: Sequence[Document] = ()


def demo(
    *,
    once: Once = False,
    keep: Keep = False,
    monitoring: WithMonitoring = False,
    real: Real = False,
    port: Port = DEFAULT_LISTEN_PORT,
    speed: Speed = 1.0,
    desired_state: Manifests = Path("desired-state"),
    directory: Directory = None,
) -> int:
    """Run qlop on a simulated cluster of three nodes, and show what it does.

    Manifests that you edit are kept when the demonstration ends.
    """
    demo_signals.install()
    # Without --once, a signal is the normal end, also during the start.
    normal_ends = () if once else (KeyboardInterrupt,)
    with (
        suppress(*normal_ends),
        demo_setup.set_up(
            manifests=desired_state,
            home=directory,
            port=port,
            speed=speed,
            monitoring=monitoring,
            real=real,
            keep=keep or directory is not None,
        ) as setup,
    ):
        progress = _Progress()
        with view_for(terminal.console(), setup) as view:
            try:
                code, text = _run(setup, view, progress, once=once)
            except KeyboardInterrupt:
                return 0
        _show_result(progress, code, text)
        return code
    return 0


def _run(setup: DemoSetup, view: View, progress: _Progress, *, once: bool) -> tuple[int, str]:
    """Show the demo until it ends, and return the exit code and a message."""
    if setup.starts_empty:
        for text in EMPTY_START:
            view.event(line(text))
    while True:
        if setup.daemon.poll() is not None:
            return options.ERROR, f"the daemon ended by itself:\n{setup.log_end()}"
        if setup.monitoring is not None and (failure := setup.monitoring.failure()):
            return options.ERROR, failure
        _update(setup, view, progress)
        _approve_first_rules(setup, view, progress)
        if once:
            progress.restore_tests = _restore_tests(setup)
            if result := _result(progress):
                return result
        # This comes last, because the next status shows the restore test that a backup sets off.
        _make_first_backups(setup, view, progress)
        time.sleep(POLL_S)


def _update(setup: DemoSetup, view: View, progress: _Progress) -> None:
    """Show the next lines of the story, and the present status."""
    events = daemon_client.ask(setup.socket, "events")
    if isinstance(events, DaemonReply) and isinstance(events.document, list):
        for document, shown in zip(events.document, events.lines, strict=False):
            key = event_key(document)
            if key not in progress.events:
                progress.events.add(key)
                progress.active_s = time.monotonic()
                if isinstance(document, dict) and progress.story.tells(document):
                    view.event(shown)
    reply = daemon_client.ask(setup.socket, "status")
    progress.status = parse_status(reply) if isinstance(reply, DaemonReply) else None
    if isinstance(reply, DaemonReply) and isinstance(reply.document, dict):
        for shown in progress.story.news(reply.document):
            view.event(shown)
    if progress.status is not None and progress.status.is_acting:
        progress.active_s = time.monotonic()
    view.show(progress.status)


def _approve_first_rules(setup: DemoSetup, view: View, progress: _Progress) -> None:
    """Approve firewall rules and PVE HA until the site is complete. The user approves the rest."""
    if progress.status is None or progress.was_converged:
        return
    progress.was_converged = progress.status.is_converged
    if progress.was_converged:
        view.event(line(Span(progress.status.headline, Tone.GOOD)))
    ids = sorted({*progress.status.waiting_rules} - progress.approved)
    if ids and demo_setup.approve(ids, setup.settings, workers.environment()):
        progress.approved.update(ids)
        view.event(line(f"The demo says yes in your place: qlop approve {' '.join(ids)}"))


def _make_first_backups(setup: DemoSetup, view: View, progress: _Progress) -> None:
    """Order backups when the site is complete, because its jobs run at night. Show the result."""
    if progress.backups is None and progress.was_converged:
        progress.backups = demo_setup.order_backups(setup)
        if progress.backups:
            view.event(line("The demo orders the first backups: qlop backup NAME"))
    elif progress.backups:
        reply = daemon_client.ask(setup.socket, "backups")
        rows = documents_in(reply.document) if isinstance(reply, DaemonReply) else ()
        good = {str(row.get("guest")) for row in rows if row.get("state") == "good"}
        if progress.backups <= good or time.monotonic() - progress.active_s > HELD_TIMEOUT_S:
            view.event(line(f"{len(good)}/{len(rows)} guests have a good backup: qlop backups"))
            progress.backups = frozenset()
    progress.story.is_built = progress.backups == frozenset()


def _restore_tests(setup: DemoSetup) -> Sequence[Document]:
    """Return the results of restore tests so far."""
    reply = daemon_client.ask(setup.socket, "restore-tests")
    if isinstance(reply, DaemonReply) and isinstance(reply.document, dict):
        return documents_in(reply.document.get("tests"))
    return ()


def _result(progress: _Progress) -> tuple[int, str] | None:
    """Return the exit code and a message if the demo is finished."""
    now, status = time.monotonic(), progress.status
    if status is not None and status.is_converged and progress.story.is_built:
        # The restore tests of all guests take minutes, so the first result is enough.
        awaits_test = status.has_copy and not progress.restore_tests
        is_waiting = bool(progress.story.awaited) or awaits_test
        if not is_waiting or now - progress.active_s > HELD_TIMEOUT_S:
            return options.CONVERGED, status.headline
    if now - progress.started_s > ONCE_LIMIT_S:
        return options.ERROR, "the guests do not match their manifests after 15 minutes"
    if status is not None and not status.is_converged and now - progress.active_s > HELD_TIMEOUT_S:
        return options.HELD, status.headline
    return None


def _show_result(progress: _Progress, code: int, text: str) -> None:
    if code == options.ERROR:
        terminal.show_error(text)
        return
    assert progress.status is not None
    document = progress.status.document
    if document["stalled"] or not document["guests"]:
        terminal.show(progress.status.lines)  # They have the errors of the manifests.
    else:
        terminal.show(demo_end.closing_lines(document, progress.restore_tests))
    terminal.say(Span(text, Tone.GOOD if code == options.CONVERGED else Tone.WARN))
