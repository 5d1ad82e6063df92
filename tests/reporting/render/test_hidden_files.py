"""qlop warns for seven days of a mount point with which it has hidden files of a container."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind
from qlop.reporting.render.hidden_files import cautions
from qlop.reporting.render.history import Attempt
from tests import builders as b


def done(verb, **values):
    return Attempt(intended=b.intended(verb, **values), upid=None, finished=b.finished(verb))


def moved_from(path):
    return done(Verb.CONFIGURE, expects=expect.OLD_PATHS.of({"mp0": path}))


ADDED = done(Verb.CONFIGURE, expects=expect.NEW_MOUNTS.of(["mp0"]))


def warnings(*entries, path="/srv", days_later=0):
    disks = [b.disk("mp0", mp=path)] if path else []
    container = b.guest(kind=GuestKind.CONTAINER, config=b.config(disks=disks))
    return list(cautions(container, entries, b.NOW + timedelta(days=days_later)))


def test_new_mount_point_names_the_hidden_folder_and_the_way_back():
    (warning,) = warnings(ADDED)

    assert "hides all files that the container has in /srv" in warning.reason
    assert "pct set 10000 --delete mp0" in warning.remedy


def test_new_path_is_undone_by_writing_the_old_one():
    (warning,) = warnings(moved_from("/data"))

    assert "write `path: /data` again" in warning.remedy


def test_return_to_the_old_path_ends_the_warning():
    assert warnings(moved_from("/data"), moved_from("/srv"), path="/data") == []


def test_detach_of_the_mount_point_ends_the_warning():
    assert warnings(ADDED, path="") == []


@pytest.mark.parametrize(("days", "count"), [(6, 1), (8, 0)])
def test_warning_lasts_for_seven_days(days, count):
    assert len(warnings(ADDED, days_later=days)) == count


def test_mount_point_hides_files_only_after_the_first_start():
    assert warnings(done(Verb.CLONE), ADDED, done(Verb.START)) == []
    assert len(warnings(done(Verb.CLONE), done(Verb.START), ADDED)) == 1


@pytest.mark.parametrize(
    "entry",
    [
        pytest.param(replace(ADDED, finished=None), id="running"),
        pytest.param(replace(ADDED, finished=b.finished(succeeded=False)), id="failed"),
        pytest.param(replace(ADDED, intended=replace(ADDED.intended, vmid=101)), id="other-guest"),
        pytest.param(b.undelete(), id="order"),
    ],
)
def test_only_a_successful_change_of_this_container_hides_its_files(entry):
    assert warnings(entry) == []
