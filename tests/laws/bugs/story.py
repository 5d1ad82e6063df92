"""Play one story on the inherited site, with a bug in one function of the daemon.

The bug begins. The team pushes an edit, an application fails, and a guest crashes. Then a node
dies. Later the bug ends, and the node returns. All is judged by pvesim, the messages and the probes.
"""

import contextlib
import gc
import sys
import threading
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path
from types import CodeType, FunctionType

import pytest

import qlop
from qlop.cli import options
from qlop.cycle.controller import cycle
from qlop.cycle.executor.executor import Executor
from tests.inherited.site import InheritedSite, adopted
from tests.planted_bugs import is_planted, planted

PACKAGE = Path(qlop.__file__).parent
GUESTS = ("dc1", "erp-app", "pacs", "intranet", "pharmacy", "wiki", "unifi")
WITH_AGENT = ("dc1", "intranet")
DEAD_NODE = "pve3"
ENDED = "the daemon has ended"
TOLD_WITHIN = timedelta(minutes=5)
HANG_TOLD_WITHIN = timedelta(minutes=15)
ONE_CYCLE = timedelta(seconds=5)


def name_of(function: FunctionType) -> str:
    return f"{function.__module__}:{function.__qualname__}"


@dataclass
class Play:
    """What has happened in one story."""

    function: str = ""
    strikes: list[datetime] = field(default_factory=list)
    node_died_at: datetime | None = None
    messages: list[tuple[datetime, str]] = field(default_factory=list)
    probes: dict[str, int] = field(default_factory=dict)
    """The answers five minutes after the death of the node, 0 for none."""
    harm: list[str] = field(default_factory=list)
    """What no bug may cause, whatever its function."""
    left_over: list[str] = field(default_factory=list)
    """What was still wrong in the end."""

    def silences(self) -> list[str]:
        """Return what a person has not heard of in time."""
        missed = []
        # A cycle that fails once sends nothing.
        has_lasted = self.strikes and self.strikes[-1] - self.strikes[0] > ONE_CYCLE
        if has_lasted and not self._has_told("A bug ", self._first_repeated_strike()):
            missed.append("the bug")
        if not self._has_told(f"Node {DEAD_NODE} is offline", self.node_died_at):
            missed.append("the node")
        return missed

    def _first_repeated_strike(self) -> datetime:
        return next(at for at in self.strikes if at - self.strikes[0] > ONE_CYCLE)

    def _has_told(self, text: str, since: datetime) -> bool:
        return any(text in body and at <= since + TOLD_WITHIN for at, body in self.messages)

    def repetitions(self) -> list[str]:
        """Return the outages that were sent twice."""
        lines = (line.strip() for _, body in self.messages for line in body.splitlines())
        alarms = Counter(line.partition(" (since ")[0] for line in lines if " (since " in line)
        return [title for title, count in alarms.items() if count > 1 and "A bug " not in title]

    def report(self) -> str:
        lines = [
            self.function,
            f"strikes: {len(self.strikes)}, from {self.strikes[:1]}",
            f"{self.probes}",
        ]
        lines += [f"{at:%T} {body}" for at, body in self.messages]
        return "\n".join(lines)


def play(
    root: Path, function: FunctionType | None, *, restarts: bool = False, once: bool = False
) -> Play:
    """Play the story. With ``restarts``, the daemon begins with the bug, as after an upgrade.

    With ``once``, the bug strikes only once, and a VM hangs after the good day.
    """
    result = Play(name_of(function) if function else "")
    with prepared_site(root) as site, audited(result):
        data = data_of(site)

        def strikes(*_, **__) -> bool:
            if once and result.strikes:
                return False
            is_daemon = threading.current_thread() is not threading.main_thread()
            if is_daemon:
                result.strikes.append(site.now())
            return is_daemon

        if restarts:
            site.stop_daemon()
        with planted(function, strikes) if function else contextlib.nullcontext():
            if restarts:
                site.start_daemon()
            _bad_day(site, result)
        has_ended = _has_ended(site)
        _good_day(site)
        result.messages = [*zip(site.sent_at, site.messages, strict=True)]
        result.harm += [f"{lost} is lost" for lost in sorted(data - data_of(site))]
        result.left_over = [ENDED] if has_ended else left_over_of(site)
        if once and not has_ended:
            result.left_over += _untold_hangs(site)
    return result


def called_functions(root: Path) -> list[FunctionType]:
    """Return the functions of qlop that the daemon calls on the bad day, sorted by name."""
    called: set[CodeType] = set()

    def note(frame, event, _):
        if event == "call":
            called.add(frame.f_code)

    with prepared_site(root) as site:
        site._thread.submit(sys.setprofile, note).result()  # noqa: SLF001 - the daemon's thread
        _bad_day(site, Play())
        site._thread.submit(sys.setprofile, None).result()  # noqa: SLF001
    codes = {code for code in called if Path(code.co_filename).is_relative_to(PACKAGE)}
    functions = {
        name_of(function): function
        for function in gc.get_objects() + _frozen_objects()
        if isinstance(function, FunctionType)
        and function.__code__ in codes
        and "<" not in function.__code__.co_qualname
    }
    return [functions[name] for name in sorted(functions)]


def _frozen_objects() -> list[object]:
    """Return the objects that existed before the first test. The collector does not list them."""
    gc.unfreeze()
    found = gc.get_objects()
    gc.freeze()
    return found


@contextlib.contextmanager
def prepared_site(root: Path) -> Iterator[InheritedSite]:
    """Yield the site with a health check, an accepted risk, and an edit that is not pushed yet."""
    with adopted(root, *GUESTS) as site:
        site.add("erp-app", "health: [{tcp: {port: 443}}]")
        site.type("qlop accept unifi no-recent-backup -r fine")
        site.has_webhook = False
        site.add("pacs", "tags: [edited]")
        site.has_webhook = True
        site.sleep_through(60)
        site.forget_messages()
        site.may_fail = {"start", "configure"}  # The bug may be in the sending.
        yield site


def _bad_day(site: InheritedSite, result: Play) -> None:
    site.daemon.control.fetch()
    site.sleep_through(30)
    site.do("guest 104 crash-app")
    site.do("guest 114 crash", wait_s=150)
    result.node_died_at = site.now()
    site.do(f"node {DEAD_NODE} down", wait_s=TOLD_WITHIN.total_seconds())
    result.probes = probes_of(site)


def _good_day(site: InheritedSite) -> None:
    site.do("guest 104 stop")
    site.do("guest 104 start")
    site.do(f"node {DEAD_NODE} up", wait_s=600)


def _untold_hangs(site: InheritedSite) -> list[str]:
    """Let VMs with an agent and no health check hang. Return the hangs that are not told."""
    site.forget_messages()
    for name in WITH_AGENT:
        site.do(f"guest {site.guest(name).vmid} hang")
    site.sleep_through(HANG_TOLD_WITHIN.total_seconds())
    told = " ".join(site.messages)
    return [f"the hang of {name} is not told" for name in WITH_AGENT if name not in told]


def _has_ended(site: InheritedSite) -> bool:
    """Return whether the bug has ended the daemon. Then the site must not stop it again."""
    daemon, running = site.exchange_daemon(None, None)
    if not running.done():
        site.exchange_daemon(daemon, running)
        return False
    assert is_planted(running.exception()), running.exception()
    return True


def probes_of(site: InheritedSite) -> dict[str, int]:
    socket = options.settings_of(site.root / "qlop.yaml", None).socket_file
    answers = {}
    for path in ("/readyz", "/cluster-ok"):
        try:
            answers[path] = site._request(socket, f"GET {path}", b"", 10)[0]  # noqa: SLF001
        except OSError, IndexError:  # The daemon has ended, or has closed the connection.
            answers[path] = 0
    return answers


def data_of(site: InheritedSite) -> set[str]:
    world = site.cluster.world
    return {*(f"guest {vmid}" for vmid in world.guests), *map(str, world.volumes)}


def left_over_of(site: InheritedSite) -> list[str]:
    left = [f"{name} is off" for name in GUESTS if not site.guest(name).is_running]
    if "edited" not in site.guest("pacs").config.get("tags", ""):
        left.append("the edit is not applied")
    left += [f"{path} fails" for path, code in probes_of(site).items() if code != 200]
    return left


@contextlib.contextmanager
def audited(result: Play) -> Iterator[None]:
    """Note each action that reaches the executor, and that the audit has not passed."""
    passed = set()
    checked = cycle.checked
    start = Executor.start

    def check(inputs, plan):
        safe = checked(inputs, plan)
        passed.update(planned.id for planned in safe.actions)
        return safe

    def begin(self, plan, **arguments):
        unchecked = {planned.id for planned in plan.actions} - passed
        result.harm += [f"{action} has skipped the audit" for action in sorted(unchecked)]
        return start(self, plan, **arguments)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(cycle, "checked", check)
        patch.setattr(Executor, "start", begin)
        yield
