"""A long or refused message blocks no later one, and an outage of the destination loses nothing."""

import asyncio
import contextlib
import http.server
import json
import threading
from collections.abc import Callable, Iterator
from dataclasses import asdict, replace
from pathlib import Path
from typing import override

import apprise
import pytest

from qlop.model.ids import GuestName
from qlop.model.status.topic import Topic
from qlop.reporting.notify import destination, worker
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message, Sender, compose
from qlop.reporting.notify.outbox import Notice, Told
from qlop.reporting.notify.parts import Refused
from tests.model.status.test_outage import STOPPED
from tests.reporting.notify.test_notifier import BACK, BAD, DOWN, GOOD, MAIL, People, having
from tests.reporting.render.worlds import DB, NOW

pytestmark = pytest.mark.filterwarnings("ignore:'imghdr' is deprecated")  # apprise imports it.

LINK = "https://qlop.example.org"
MANY = having(*(replace(STOPPED, name=GuestName(f"app-{number}")) for number in range(100)))


class Choosy(People):
    """People behind a server that refuses some messages."""

    def __init__(self, directory: Path, refuses: Callable[[str], bool]) -> None:
        super().__init__(directory)
        self.refuses = refuses

    @override
    async def _receive(self, to: Destination, message: Message) -> str:
        if self.refuses(f"{message.title}\n{message.body}"):
            return Refused("the server answers HTTP 400")
        return await super()._receive(to, message)


@pytest.mark.parametrize("limit", [4096, 1024])
async def test_long_message_arrives_in_a_short_form(tmp_path: Path, limit: int) -> None:
    people = Choosy(tmp_path, lambda text: len(text.encode()) > limit)

    notifier = await people.run((MANY, 5), (having(*MANY.subjects, STOPPED), 5), page_url=LINK)

    short, later = people.messages[MAIL]
    assert f"Not listed: {100 - short.body.count('(since ')} more." in short.body
    assert (short.body.startswith("Guest app-0 "), LINK in short.body) == (True, True)
    assert (later.title, notifier.findings()) == (DOWN, ())


@pytest.mark.parametrize(
    ("word", "titles"),
    [(LINK, [DOWN, BACK]), (DB, ["[qlop] 1 problem", "[qlop] 1 resolved"])],
)
async def test_refused_content_is_left_out(tmp_path: Path, word: str, titles: list[str]) -> None:
    people = Choosy(tmp_path, lambda text: word in text)

    await people.run((BAD, 5), (GOOD, 5), page_url=LINK)

    assert people.titles() == titles


@pytest.mark.parametrize("refusals", range(1, 8))
async def test_server_that_refuses_all_for_a_while_gets_all(tmp_path: Path, refusals: int) -> None:
    answers = iter([True] * refusals)
    people = Choosy(tmp_path, lambda _: next(answers, False))

    await people.run((MANY, 8))

    assert people.messages[MAIL][-1].body.count("(since ") == 100


def long_message(detail: str = "Why it <fails>.") -> Message:
    problems = (
        Told(key=str(n), topic=Topic.HOLDS, title=f"Guest app-{n} is held.", details=(detail,))
        for n in range(100)
    )
    return compose([Notice(problem=one, since=NOW) for one in problems], Sender(page_url=LINK))


@contextlib.contextmanager
def server(status: int) -> Iterator[tuple[str, list[dict[str, str]]]]:
    """Yield the address of a server that always gives this answer, and what it gets."""
    bodies: list[dict[str, str]] = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(status)
            self.end_headers()

    with (
        http.server.HTTPServer(("127.0.0.1", 0), Handler) as listener,
        pytest.MonkeyPatch.context() as patch,
    ):
        patch.setenv("no_proxy", "127.0.0.1")
        threading.Thread(target=listener.serve_forever, args=(0.02,)).start()
        try:
            yield f"127.0.0.1:{listener.server_port}", bodies
        finally:
            listener.shutdown()


@pytest.mark.real
@pytest.mark.slow  # real processes
@pytest.mark.parametrize(("status", "is_refused"), [(413, True), (503, False)])
def test_refusal_differs_from_an_outage(status: int, *, is_refused: bool) -> None:
    with server(status) as (address, _):
        to = Destination(name="ntfy", url=f"ntfy://{address}/qlop?mode=private")
        failure = asyncio.run(destination.send(to, long_message()))

    assert failure == f"the server answers HTTP {status}"
    assert isinstance(failure, Refused) is is_refused


@pytest.mark.real
@pytest.mark.parametrize("detail", ["Why it fails. " * 5, "Größe → 大きい " * 5])
def test_ntfy_gets_no_text_that_it_would_turn_into_an_attachment(detail: str) -> None:
    with server(200) as (address, bodies):
        url = f"ntfy://{address}/qlop?mode=private"
        assert worker.send(url, asdict(long_message(detail))) == ""

    (text,) = (body["message"] for body in bodies)
    assert 3000 < len(text.encode()) <= 4096
    assert text.endswith(f"more. See `qlop status --all`.\n\n{LINK}")


@pytest.mark.real
def test_google_chat_gets_the_end_of_a_long_message(monkeypatch: pytest.MonkeyPatch) -> None:
    url = "gchat://workspace/key/token"
    with server(200) as (address, bodies):
        chat = type(apprise.Apprise.instantiate(url))
        monkeypatch.setattr(chat, "notify_url", f"http://{address}/")
        assert worker.send(url, asdict(long_message("&" * 30))) == ""

    (text,) = (body["text"] for body in bodies)
    assert ("Not listed: " in text, text.endswith(LINK)) == (True, True)


@pytest.mark.real
@pytest.mark.parametrize("repeats", [1, 1000])
def test_telegram_gets_whole_lines_and_the_link(
    monkeypatch: pytest.MonkeyPatch, repeats: int
) -> None:
    url = "tgram://123456789:abc/-100"
    with server(200) as (address, bodies):
        telegram = type(apprise.Apprise.instantiate(url))
        monkeypatch.setattr(telegram, "notify_url", f"http://{address}/bot")
        assert worker.send(url, asdict(long_message("Why it <fails>. " * repeats))) == ""

    ((*_, last, rest, link),) = ([*filter(None, one["text"].splitlines())] for one in bodies)
    listed = bodies[0]["text"].count("(since ")
    assert (listed > 20, last.endswith("UTC)"), link) == (True, True, LINK)
    assert rest.startswith(f"Not listed: {100 - listed} more.")


@pytest.mark.real
@pytest.mark.parametrize(("option", "seconds"), [("", 30), ("?rto=4", 4)])
def test_webhook_has_time_to_answer(
    monkeypatch: pytest.MonkeyPatch, option: str, seconds: int
) -> None:
    url, limits = f"json://127.0.0.1:1/{option}", list[float]()
    hook = type(apprise.Apprise.instantiate(url))
    monkeypatch.setattr(hook, "send", lambda self, **_: limits.append(self.request_timeout[1]))

    worker.send(url, asdict(long_message()))

    assert limits == [seconds]
