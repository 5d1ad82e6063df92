"""qlop's own tag and mark are nobody's change, and they keep nobody from editing tags and notes."""

import pytest

from tests.laws.recovery.clinic import Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

ASK = "changes: {byHand: ask},"


@pytest.mark.parametrize(
    ("keys", "by_hand", "after"),
    [
        ("", "qlop;urgent", "qlop;urgent"),
        (ASK, "urgent", "qlop;urgent"),
        ("tags: [],", "qlop;urgent", "qlop"),
        (ASK + "tags: [a],", "a", "a;qlop"),
    ],
)
def test_only_a_written_list_removes_tags_and_the_own_tag_is_no_question(
    tmp_path, keys, by_hand, after
):
    site = Clinic(tmp_path, vm(more=keys))
    site.configure(10000, tags=by_hand)

    site.qlop("apply")

    assert site.world.guests[10000].config["tags"] == after


def test_other_tags_without_the_own_one_can_be_kept(tmp_path):
    site = Clinic(tmp_path, vm(more=ASK + "tags: [a],"))
    site.configure(10000, tags="b")

    site.follow(site.qlop("apply", 3), "keep db", ""), site.qlop("apply")

    assert site.world.guests[10000].config["tags"] == "b;qlop"


def test_refused_tag_names_the_list_of_the_datacenter(tmp_path):
    site = Clinic(tmp_path, vm(more=""), with_jobs=False)
    site.call("PUT", "/cluster/options", **{"user-tag-access": "user-allow=list"})
    site.configure(10000, delete="tags")

    assert "Allow the tag qlop in PVE" in site.qlop("apply", (1, 3))

    allowed = {"user-tag-access": "user-allow=list,user-allow-list=qlop"}
    site.call("PUT", "/cluster/options", **allowed), site.wait(300), site.qlop("apply")
    assert site.world.guests[10000].config["tags"] == "qlop"


@pytest.mark.parametrize("line", ["Call Budi", "The URL is /users/{name}"])
def test_line_below_the_mark_is_kept_as_it_is(tmp_path, line):
    site = Clinic(tmp_path, vm(more=ASK + "description: hello,"))
    guest = site.world.guests[10000]
    site.configure(10000, description=f"{guest.config['description'].rstrip()}\n{line}")
    notes = guest.config["description"]

    site.qlop("apply"), site.qlop("keep db --notes"), site.qlop("apply")

    assert guest.config["description"] == notes
