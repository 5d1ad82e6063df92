"""Load tests and dumps are followed through a restart of the daemon."""

import types
from pathlib import Path

import pytest

from qlop.cli.client import daemon_client, daemon_poll
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.client.daemon_poll import PATIENCE_S, DaemonPoll, WaitEndedError
from qlop.cli.commands.features import load_tests
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.dumps import dump_tasks
from qlop.model.features.dumps import TakeRequest

SOCKET = Path("/nowhere")
STARTING = Refusal(message="starting: no cycle has finished yet", status=503)


def reply(**document):
    return DaemonReply(document={"zone": "UTC", "revision": "1", **document}, lines=())


@pytest.fixture
def daemon(monkeypatch):
    """Return a daemon whose ``answers`` are by the second from which on they are given."""
    daemon = types.SimpleNamespace(answers={}, seconds=0.0)

    def sleep(seconds):
        daemon.seconds += seconds

    def ask(*_):
        return daemon.answers[max(at for at in daemon.answers if at <= daemon.seconds)]

    clock = types.SimpleNamespace(monotonic=lambda: daemon.seconds, sleep=sleep)
    monkeypatch.setattr(daemon_poll, "time", clock)
    monkeypatch.setattr(daemon_client, "ask", ask)
    return daemon


def test_limits_of_a_command_stand_still_during_a_restart(daemon):
    daemon.answers = {0: reply(), 1: None, 20: STARTING, 40: reply(revision=None), 60: reply()}
    poll = DaemonPoll(SOCKET)

    for status in poll.replies("status"):
        assert status == reply()
        if daemon.seconds > 1 and not poll.is_settling:
            break

    assert daemon.seconds == 60 + daemon_poll.SETTLE_S
    assert poll.now() < 2


@pytest.mark.parametrize(("first", "waited_s"), [(None, 0), (reply(), PATIENCE_S)])
def test_only_a_daemon_that_has_run_is_awaited(daemon, first, waited_s):
    daemon.answers = {0: first, 0.5: None}

    with pytest.raises(WaitEndedError, match="it is not running"):
        next(DaemonPoll(SOCKET).replies("status"))

    assert daemon.seconds == 0.5 + waited_s


def test_load_test_is_not_given_up_before_a_new_daemon_has_settled(daemon):
    unplanned = reply(after=None, next=None, order=None)
    daemon.answers = {0: unplanned, 100: None, 200: unplanned}

    with pytest.raises(CommandError, match="not running this test"):
        load_tests._follow(DaemonPoll(SOCKET), "web", "order")  # noqa: SLF001

    assert daemon.seconds > 200 + daemon_poll.SETTLE_S


def test_dump_says_that_a_restart_has_ended_it(daemon, monkeypatch):
    forgotten = Refusal(message="The daemon was restarted.", status=404)
    daemon.answers = {0: reply(doing="dumping"), 5: None, 20: reply()}
    ask = daemon_client.ask

    def ask_new_daemon(_socket, *route):
        return forgotten if route[0] == "dump-tasks" and daemon.seconds >= 20 else ask()

    monkeypatch.setattr(daemon_client, "ask", ask_new_daemon)
    monkeypatch.setattr(daemon_client, "send", lambda *_: reply(task="1"))

    with pytest.raises(CommandError, match="was restarted") as raised:
        dump_tasks.do(TakeRequest(dump="db"), SOCKET)

    assert "Run this command again" in raised.value.remedy
