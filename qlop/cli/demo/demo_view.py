"""Show the demo: a dashboard on a terminal, the lines of its story elsewhere."""

import sys
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from rich.console import Console, Group
from rich.live import Live
from rich.panel import Panel
from rich.text import Text

from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.demo.demo_setup import DemoSetup
from qlop.cli.printing import terminal
from qlop.model.guest.build_mark import is_temporary
from qlop.model.guest.purpose import copy_in
from qlop.model.text.json_value import Document, Plain, documents_in
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.value_class import value_class

EVENTS_SHOWN = 12
EVENTS_SHOWN_MIN = 2
"""On a small terminal the guests and the commands to try need the rows."""


@value_class
class DemoStatus:
    """The part of the daemon's status that the demo needs."""

    document: Document
    lines: tuple[Line, ...]
    headline: str
    is_converged: bool
    is_acting: bool
    running_vmid: int | None
    has_copy: bool = False
    """A temporary copy of a guest exists, or is about to be made."""
    waiting_rules: tuple[str, ...] = ()
    """The ids of the firewall changes and HA resources that wait for an approval."""


def parse_status(reply: DaemonReply) -> DemoStatus | None:
    """Return the status in a reply of the daemon; None if it has none."""
    document = reply.document
    if not isinstance(document, dict):
        return None
    vms, objects = documents_in(document.get("guests")), documents_in(document.get("objects"))
    guests = [one for one in vms if not is_temporary(str(one.get("name")))]
    ready, wanted = _number(document, "ready"), len(guests)
    waiting = sum(item.get("verdict") != "converged" for item in objects)
    rest = (
        f", but not {waiting} of {len(objects)} other objects"
        if waiting and ready == wanted
        else ""
    )
    running = [guest["vmid"] for guest in guests if guest.get("power") == "running"]
    return DemoStatus(
        document=document,
        lines=reply.lines,
        headline=terminal.tally(ready, wanted) + rest,
        is_converged=bool(wanted) and ready == wanted and not (waiting or document.get("stalled")),
        is_acting=any(one.get("inflight") for one in (*vms, *objects)),
        running_vmid=next((vmid for vmid in running if isinstance(vmid, int)), None),
        has_copy=any(copy_in(str(vm["name"]))[1] for vm in vms),
        waiting_rules=tuple(
            str(ask["id"])
            for ask in documents_in(document.get("asks"))
            if str(ask["subject"]).startswith(("access/", "ha/"))
        ),
    )


def _number(document: Document, name: str) -> int:
    value = document.get(name)
    return value if isinstance(value, int) else 0


def event_key(document: Plain) -> str:
    """Return a key that identifies an event."""
    if not isinstance(document, dict):
        return str(document)
    return "/".join(str(document.get(name)) for name in ("at", "kind", "subject", "message"))


class EventLines:
    """Writes each line of the story."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._answers = False

    def event(self, shown: Line) -> None:
        """Write a line."""
        terminal.write(self._console, [shown])

    def show(self, status: DemoStatus | None) -> None:
        """Write a line if the daemon has stopped to answer."""
        if status is None and self._answers:
            self.event(line(Span("The daemon does not answer.", Tone.BAD)))
        self._answers = status is not None


class Dashboard:
    """Shows the status, the last events and commands to try, and updates them in place."""

    def __init__(self, live: Live, setup: DemoSetup) -> None:
        self._live = live
        self._setup = setup
        self._events: deque[Line] = deque(maxlen=EVENTS_SHOWN)
        self._last: DemoStatus | None = None

    def event(self, shown: Line) -> None:
        """Keep an event for the next ``show``."""
        self._events.append(shown)

    def show(self, status: DemoStatus | None) -> None:
        """Draw everything. Without a new status, show the last one."""
        self._last = status or self._last
        lines = [] if status else [line(Span("The daemon does not answer.", Tone.BAD))]
        if self._last:
            lines += self._last.lines
        commands = hints(self._setup, self._last.running_vmid if self._last else None)
        # The borders of three panels need six rows.
        rows = self._live.console.size.height - len(commands) - 6
        events = list(self._events)[-max(EVENTS_SHOWN_MIN, rows - len(lines)) :]
        dashboard = Group(
            _panel("qlop", _shortened(lines, rows - max(len(events), 1))),
            _panel("last events", events),
            _panel("try this in another terminal", commands),
        )
        self._live.update(dashboard, refresh=True)


View = EventLines | Dashboard


@contextmanager
def view_for(console: Console, setup: DemoSetup) -> Iterator[View]:
    """Yield a dashboard if ``console`` is a terminal, else a view that writes lines."""
    if not console.is_terminal:
        terminal.write(console, _introduction(setup))
        yield EventLines(console)
        return
    with Live(console=console, screen=True, auto_refresh=False) as live:
        yield Dashboard(live, setup)
    terminal.write(console, _introduction(setup))


def _shortened(lines: list[Line], rows: int) -> list[Line]:
    """Return ``lines``; if there are more than ``rows``, the first ones and a count of the rest."""
    if len(lines) <= rows:
        return lines
    shown = max(rows - 1, 1)
    return [
        *lines[:shown],
        line(Span(f"and {len(lines) - shown} more lines: qlop status", Tone.DIM)),
    ]


def hints(setup: DemoSetup, vmid: int | None) -> list[Line]:
    """Return commands to try. qlop reacts to each of them."""
    guest = vmid or "VMID"
    qlop = program()
    return [
        line("stop a guest           ", Span(f'{qlop} sim do "guest {guest} stop"', Tone.STRONG)),
        line(
            "rename a guest         ",
            Span(f'{qlop} sim do "guest {guest} rename mine"', Tone.STRONG),
        ),
        line("edit a manifest        ", Span(f"in {setup.manifests}", Tone.STRONG)),
        line(
            "take a node down       ",
            Span(f'{qlop} sim do "node pve2 down"', Tone.STRONG),
            "  and up again",
        ),
        line("use any other command  ", Span(f"export QLOP_CONFIG={setup.settings}", Tone.STRONG)),
        line("open the status page   ", Span(setup.page, Tone.STRONG)),
        *_browser_hints(setup),
        *_monitoring_hints(setup),
        line(
            "list all commands      ",
            Span(f"{qlop} sim do help", Tone.STRONG),
            "   Ctrl-C ends the demo",
        ),
    ]


def _browser_hints(setup: DemoSetup) -> list[Line]:
    if not setup.ports_by_network:
        return [
            line(
                "open SIMRS             needs real guests: ",
                Span("scripts/demo --real", Tone.STRONG),
            )
        ]
    pages = {
        "SIMRS from a ward": f"http://simrs.localhost:{setup.ports_by_network['ward']}/",
        "SIMRS from outside": f"http://simrs.localhost:{setup.ports_by_network['internet']}/",
        "APM from outside": f"http://apm.localhost:{setup.ports_by_network['internet']}/",
    }
    return [line(f"{name:<23}", Span(text, Tone.STRONG)) for name, text in pages.items()]


def _monitoring_hints(setup: DemoSetup) -> list[Line]:
    if setup.monitoring is None:
        return []
    commands = {
        "cause an alert": f'{program()} sim do "storage nas fill 97%"',
        "open Prometheus": setup.monitoring.prometheus,
        "ask Alertmanager": f"amtool alert --alertmanager.url={setup.monitoring.alertmanager}",
    }
    return [line(f"{name:<23}", Span(text, Tone.STRONG)) for name, text in commands.items()]


def program() -> str:
    """Return a command that runs this program from the current directory."""
    script = Path(sys.executable).with_name("qlop")
    if not script.exists():
        return f"{sys.executable} -m qlop"
    here = Path.cwd()
    return str(script.relative_to(here) if script.is_relative_to(here) else script)


def _introduction(setup: DemoSetup) -> list[Line]:
    return [
        line(f"manifests: {setup.manifests}"),
        line(f"daemon:    {setup.page} (log: {setup.log})"),
        *hints(setup, None),
        line(),
    ]


def _panel(title: str, lines: list[Line]) -> Panel:
    texts = [terminal.colored(shown) for shown in lines] or [Text("nothing yet", style="dim")]
    for text in texts:
        text.no_wrap, text.overflow = True, "ellipsis"
    return Panel(Group(*texts), title=title, title_align="left", border_style="dim")
