"""Who may use ``/keep`` on the port. The daemon of these tests would fail at any edit."""

from dataclasses import replace

import pytest
import requests

from qlop.daemon.web.authorization import Right
from qlop.daemon.web.tokens import line_of
from qlop.model.desired.offer import Consent, Offer
from qlop.model.desired.patch import Patch, Wishes
from tests.daemon.web.views import VIEW, Obedient
from tests.page.fixed_daemon import QUIET, serving

pytestmark = pytest.mark.real

PREVIEWS = [
    {"keep": "db"},
    {"forget": "db"},
    {"adopt": 130},
    {"claim": 130, "name": "db"},
    {"not-ours": 130},
]
WRITES = [{**preview, "write": True, "reason": "", "seen": "1"} for preview in PREVIEWS]
UNSEEN = [{**write, "seen": ""} for write in WRITES]


@pytest.mark.parametrize(
    ("right", "watches", "bodies", "code"),
    [
        pytest.param(Right.READ, False, PREVIEWS + WRITES, 403, id="reader"),
        pytest.param(None, False, PREVIEWS + WRITES, 403, id="no-name"),
        pytest.param(Right.OPERATE, True, PREVIEWS + WRITES, 403, id="watcher"),
        pytest.param(Right.OPERATE, False, [*UNSEEN, [], {"adopt": "x"}], 400, id="invalid"),
    ],
)
def test_request_is_refused(tmp_path, right, watches, bodies, code):
    tokens = tmp_path / "tokens"
    if right is not None:
        tokens.mkdir()
        (tokens / "ani").write_text(line_of("word", right))
    daemon = Obedient(seen=replace(VIEW, status=replace(QUIET, only_watches=watches)))
    with serving(daemon, tokens) as address, requests.Session() as session:
        session.trust_env = False
        session.headers["Authorization"] = "Bearer word"

        assert {session.post(f"{address}keep", json=body).status_code for body in bodies} == {code}


def test_token_keeps_only_the_edit_that_was_seen(tmp_path):
    (tmp_path / "ani").write_text(line_of("word", Right.OPERATE))
    asked = []

    class Edits:
        async def keep(self, *arguments):
            asked.append(arguments)
            return Offer(patch=Patch(guest="db"))

    daemon = Obedient(seen=replace(VIEW, status=QUIET), edits=Edits())
    with serving(daemon, tmp_path) as address, requests.Session() as session:
        session.trust_env = False
        session.headers["Authorization"] = "Bearer word"

        sent = {"keep": "db", "write": True, "reason": ""}
        unseen = session.post(f"{address}keep", json=sent | {"seen": ""})
        seen = session.post(f"{address}keep", json=sent | {"seen": "1"})

    assert (unseen.status_code, seen.status_code) == (400, 200)
    assert asked == [("db", Wishes(), Consent(by="ani", seen="1"))]
