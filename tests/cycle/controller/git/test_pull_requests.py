"""Each pull request has one comment: the predicted impact, and after the merge the measured one."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from datetime import timedelta
from pathlib import Path

import pytest
from pydantic import SecretStr

from qlop.cycle.controller.git.pull_requests import PullRequestComments, recent_reports
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.records import JournalRecord
from qlop.model.ids import ServiceName
from qlop.ports import ErrorKind, PortError
from qlop.reporting.render.commit_report import CommitReport
from qlop.sources.forge import Forge, PullRequest
from tests.adapters.pve.http.https_server import Answer, Server, make_certificate, serving
from tests.e2e.served import free_port
from tests.reporting.render import worlds
from tests.sources.forgejo import REPOSITORY, TOKEN, Forgejo

pytestmark = pytest.mark.real

COMMIT = worlds.STATUS.commit
assert COMMIT is not None
ACTIVE = CommitActive(at=worlds.NOW, commit=COMMIT, services=(ServiceName("db"),))
DONE = CommitDone(at=worlds.NOW + timedelta(minutes=3), commit=COMMIT)


def reader(records):
    return lambda wanted: [record for record in records if record.at >= wanted.since]


@dataclass(slots=True)
class Site:
    """A server with the API of Forgejo, and the comments of qlop."""

    forgejo: Forgejo
    server: Server
    comments: PullRequestComments
    records: tuple[JournalRecord, ...] = ()
    predicted: list[int] = field(default_factory=list)
    error: PortError | None = None
    revision: str = "r1"

    def update(self) -> None:
        asyncio.run(self.comments.update())


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    certificate, forgejo = make_certificate(tmp_path), Forgejo()
    with serving(certificate, forgejo.answer) as server:
        url = f"https://{server.authority}/{REPOSITORY}"

        async def predict(pull_request: PullRequest) -> str:
            if found.error is not None:
                raise found.error
            found.predicted.append(pull_request.number)
            return f"### Predicted impact of {pull_request.head}\n"

        async def reports(finished) -> tuple[CommitReport, ...]:
            return recent_reports(reader(found.records), worlds.STATUS, worlds.NOW, finished)

        comments = PullRequestComments(
            forge=Forge(url, SecretStr(TOKEN), certificate.ca_file),
            branch="main",
            interval=timedelta(minutes=1),
            predict=predict,
            revision=lambda: found.revision,
            reports=reports,
        )
        found = Site(forgejo, server, comments)
        yield found


def test_prediction_is_written_once_for_each_commit(site: Site) -> None:
    site.forgejo.comments[1] = (7, "A person's comment")
    site.forgejo.heads[7] = "aaaa"
    site.update()
    site.update()
    assert site.predicted == [7]

    site.forgejo.heads[7] = "bbbb"
    site.update()
    site.revision = "r2"
    site.update()

    assert site.predicted == [7, 7, 7]
    person, ours = site.forgejo.texts(7)
    assert person == "A person's comment"
    assert "### Predicted impact of bbbb" in ours


def test_result_is_added_to_the_same_comment(site: Site) -> None:
    assert COMMIT is not None
    site.forgejo.heads[7] = "aaaa"
    site.update()
    del site.forgejo.heads[7]
    site.forgejo.merges[COMMIT.id] = 7
    site.records = (ACTIVE,)
    site.update()
    assert "**Not complete." in site.forgejo.texts(7)[0]

    site.records = (ACTIVE, DONE)
    site.update()
    (text,) = site.forgejo.texts(7)
    assert text.index("3m after qlop loaded the commit") < text.index(
        "### Predicted impact of aaaa"
    )

    site.server.requests.clear()
    site.update()
    assert [request.method for request in site.server.requests] == ["GET"]  # no more updates


def test_commit_without_a_pull_request_is_not_reported(site: Site) -> None:
    site.records = (ACTIVE,)

    site.update()

    assert site.forgejo.comments == {}
    assert site.comments.findings() == ()


def test_old_commit_is_not_reported() -> None:
    later = worlds.NOW + timedelta(days=8)

    assert recent_reports(reader([ACTIVE, DONE]), worlds.STATUS, later) == ()


def test_commit_for_a_monthly_window_is_reported_until_after_its_night() -> None:
    night = worlds.NOW + timedelta(days=25)
    waiting = replace(worlds.STATUS, open_commits=(ACTIVE,))

    (before,) = recent_reports(reader([ACTIVE]), waiting, night)
    (after,) = recent_reports(reader([ACTIVE, replace(DONE, at=night)]), worlds.STATUS, night)

    assert (before.done_at, after.done_at) == (None, night)


def test_prediction_waits_until_it_is_possible(site: Site) -> None:
    site.forgejo.heads[7] = "aaaa"
    site.error = PortError(ErrorKind.NOT_FOUND, "the daemon has not read the cluster yet")
    site.update()
    assert site.forgejo.comments == {}

    site.error = None
    site.update()
    assert len(site.forgejo.texts(7)) == 1


@pytest.mark.parametrize(
    ("answer", "text"),
    [
        pytest.param(Answer(status=403, reason="Forbidden"), "HTTP 403", id="forbidden"),
        pytest.param(Answer(status=404, reason="Not Found"), "HTTP 404", id="no-repository"),
        pytest.param(Answer(body=b"<html>"), "Expecting value", id="no-json"),
        pytest.param(Answer(close=True), "isconnected", id="no-answer"),
        pytest.param(Answer(status=302, location="/login"), "HTTP 302", id="redirect"),
    ],
)
def test_refused_comments_are_a_warning(site: Site, answer: Answer, text: str) -> None:
    script, site.server.script = site.server.script, lambda _: answer
    site.update()
    (found,) = site.comments.findings()
    assert text in found.message
    assert TOKEN not in found.message

    site.server.script = script
    site.update()
    assert site.comments.findings() == ()


def test_server_that_is_down_is_not_blamed_on_the_settings(site: Site) -> None:
    port = free_port()
    site.comments.forge = Forge(f"https://127.0.0.1:{port}/{REPOSITORY}", SecretStr(TOKEN))

    site.update()

    (warning,) = site.comments.findings()
    assert warning.message.endswith(f"Cannot connect to 127.0.0.1:{port}: Connection refused")
    assert "git server works" in warning.hint


def test_mark_of_the_comment_is_secret_and_only_for_one_pull_request() -> None:
    url = f"https://git.example/{REPOSITORY}"
    ours, other = Forge(url, SecretStr(TOKEN)), Forge(url, SecretStr("another token"))

    assert len({ours.mark(7), ours.mark(8), other.mark(7)}) == 3
