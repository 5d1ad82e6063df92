"""The status counts converged files instead of listing them."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.ids import ObjectId
from qlop.model.plan.verdict import Converged, Held, Hold
from qlop.model.status import ObjectStatus
from qlop.render.status import status_lines
from qlop.text.line import plain
from tests.render import worlds


def test_converged_files_are_counted_and_a_held_one_is_named() -> None:
    files = [ObjectStatus(name=ObjectId(f"file/lb/{n}"), verdict=Converged()) for n in range(7)]
    files[3] = replace(files[3], verdict=Held(reason=Hold.BACKOFF, message="The write failed."))
    status = replace(worlds.STATUS, objects=tuple(files))

    text = plain(status_lines(status, now=worlds.NOW, stale_after=timedelta(minutes=1)))

    assert "6 files in guests" in text
    assert [file.name for file in files if file.name in text] == ["file/lb/3"]
