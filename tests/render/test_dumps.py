"""The reports about dumps, as text and as JSON."""

import json

from qlop.render.formats import line
from qlop.render.recovery import dumps
from tests.render import golden, worlds


def test_dumps_are_listed_with_what_is_wrong() -> None:
    golden.check("dumps.txt", line.plain(dumps.dumps_lines(worlds.DUMPS, worlds.NOW)))


def test_without_manifests_the_list_says_so() -> None:
    assert "the manifests have no DatabaseDump" in line.plain(dumps.dumps_lines((), worlds.NOW))


def test_programs_get_the_dumps_without_their_tables() -> None:
    first, *_ = dumps.dumps_document(worlds.DUMPS)

    assert isinstance(first, dict)
    assert (first["verified_at"], first["zone"]) == ("2026-03-01T03:00:00.000Z", "Asia/Jakarta")
    assert "public.p" not in json.dumps(first)
