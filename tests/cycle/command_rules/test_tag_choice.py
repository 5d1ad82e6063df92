"""``--tag`` chooses the guests that it names, and restarts no guest that users still need."""

from dataclasses import replace

import pytest

from qlop.cycle.command_rules import tag_choice
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.messages.command_error import CommandError
from qlop.reporting.render.status.situation import GuestState
from tests.reporting.render.rows import row, table


def managed(name, **values):
    usual = {"service": name.partition("-")[0], "is_managed": True, "tags": ("dmz",)}
    return row(name, 100, **usual | values)


def names(rows):
    return [guest.name for guest in rows]


def restarts(*rows):
    choice = tag_choice.only_managed(tag_choice.choose(table(*rows), ["dmz"]), retired=())
    return tag_choice.to_restart(choice)


def refusal(decide, *arguments):
    with pytest.raises(CommandError) as error:
        decide(*arguments)
    return f"{error.value} {error.value.remedy}"


def test_each_guest_that_is_left_out_is_named():
    guests = table(
        managed("web", tags=("DMZ",)),
        managed("lab", tags=("linux",)),
        managed("db", tags=()),
        managed("old"),
        managed("dark", tags=None),
        row("mail", 101, tags=("dmz",)),
    )

    choice = tag_choice.only_managed(tag_choice.choose(guests, ["linux", "dmz"]), {"old"})

    assert choice.named() == [
        "Guests with the tag dmz or linux: web, lab.",
        "Left out, because qlop changes only the guests that it manages: mail (101).",
        "Left out, because they were replaced or removed from the manifests: old.",
        "Left out, because qlop can't read their tags now: dark.",
    ]


@pytest.mark.parametrize(
    ("tags", "typed", "said"),
    [
        (("dmz",), "dnz", "No guest has the tag dnz. Did you mean dmz?"),
        (("dmz",), "web", "The guests have these tags: dmz."),
        (("dmz",), "", "--tag is empty."),
        ((), "web", "No guest has a tag yet."),
        (tuple("abcdefghijklmnopq"), "xyz", "n, o, and 2 more."),
    ],
)
def test_tag_that_no_guest_has_is_refused(tags, typed, said):
    assert said in refusal(tag_choice.choose, table(managed("web", tags=tags)), [typed])


def test_outdated_table_chooses_nothing():
    outdated = replace(table(managed("web")), problem="The cluster has no quorum.")

    assert "The cluster has no quorum." in refusal(tag_choice.choose, outdated, ["dmz"])


@pytest.mark.parametrize(
    ("rows", "said"),
    [
        ([row("mail", 101, tags=("dmz",))], "No guest that qlop manages has the tag dmz."),
        ([managed("web", power=Power.STOPPED)], "No managed guest with the tag dmz is running."),
        ([managed("web"), managed("db", power=Power.UNKNOWN)], "The state of db is unknown"),
        ([managed("web"), managed("db", tags=None)], "give their names: web"),
        (
            [managed("web-1"), managed("web-2", power=Power.STOPPED)],
            "web-1 is the last working guest of web",
        ),
        (
            [managed("web-1"), managed("web-2", tags=(), health=Condition.UNKNOWN)],
            "Down or unknown: web-2.",
        ),
    ],
)
def test_restart_is_refused(rows, said):
    assert said in refusal(restarts, *rows)


def test_guests_that_are_down_restart_first():
    found = restarts(
        managed("web-1"),
        managed("web-2", health=Condition.UNKNOWN),
        managed("web-3", health=Condition.UNHEALTHY),
    )

    assert names(found.running) == ["web-3", "web-2", "web-1"]


def test_guests_that_should_work_and_stay_down_are_named():
    found = restarts(
        managed("web"),
        managed("lab", power=Power.STOPPED, state=GuestState.STOPPED),
        managed("db", power=Power.STOPPED, state=GuestState.DOWN),
        row("mail", 101, tags=("dmz",), state=GuestState.DOWN),
    )

    assert (names(found.off), names(found.staying_down)) == (["lab", "db"], ["db", "mail"])
