"""An approval covers only what the person has named and seen."""

from dataclasses import replace

import pytest

from qlop.cli.commands.orders import approval_review
from qlop.cli.order_options import parse_state
from qlop.cycle.command_rules import approving, undoing
from qlop.model.guest.impact import Impact
from qlop.model.messages.command_error import CommandError
from qlop.model.text.json_value import json_value


def request(subject, digits, impact=Impact.REBOOT, **more):
    action = f"{subject}/reboot/{digits}"
    return {
        "subject": subject,
        "id": digits,
        "action": action,
        "summary": subject,
        "impact": json_value(impact),
        "undoes": False,
        **more,
    }


ONE, TWO = request("web-1", "aaaa11"), request("web-2", "bbbb22")
OTHER, LOSS = request("web-1", "cccc33", undoes=True), request("web-2", "dddd44", Impact.DATA_LOSS)
FUSE = {"fingerprint": "aaaa", "message": "Too many."}


def waiting(*requests, fuses=(), offers=(), **more):
    state = parse_state({"asks": [*requests], "fuses": [*fuses], "offers": [*offers]})
    return replace(state, guests={"web-1": "web", "web-2": "web"}, **more)


def parsed(*requests):
    return waiting(*requests).awaiting_approval


def asked(chosen, names, before, **more):
    flags = {"has_foreign_commit": False, "may_be_old": False, **more}
    return approving.question(parsed(*chosen), names, parsed(*before), **flags)


@pytest.mark.parametrize(
    ("name", "meant"), [("aaaa", [ONE]), ("web-2", [TWO]), ("web", [ONE, TWO])]
)
def test_name_is_an_id_a_guest_or_a_service(name, meant):
    assert approving.actions_named(waiting(ONE, TWO), name) == [one["action"] for one in meant]


def test_three_digits_are_no_id():
    with pytest.raises(CommandError, match="no action"):
        approving.actions_named(waiting(ONE), "aaa")


@pytest.mark.parametrize(
    ("name", "second", "why"),
    [("web-1", OTHER, "several"), ("web", OTHER, "several"), ("web", LOSS, "loses data")],
)
def test_unclear_name_is_only_enough_for_a_refusal(name, second, why):
    state = waiting(ONE, second)

    assert len(approving.actions_named(state, name, is_refusal=True)) == 2
    with pytest.raises(CommandError, match=why):
        approving.actions_named(state, name)


def test_fingerprint_must_not_also_mean_an_action():
    state = waiting(TWO, fuses=[FUSE])

    assert approving.fuse_named(state, "aaaa") == state.fuses[0]
    assert approving.fuse_named(state, "bbbb") is None
    with pytest.raises(CommandError, match="a fuse and an action"):
        approving.fuse_named(waiting(ONE, fuses=[FUSE]), "aaaa")


def test_all_leaves_out_what_needs_its_own_word():
    found, notes = approving.routine_actions(waiting(ONE, OTHER, LOSS, fuses=[FUSE]))

    assert found == [ONE["action"]]
    assert [*map(approving.is_routine, parsed(ONE, OTHER, LOSS))] == [True, False, False]
    for note, why in zip(notes, ["undoes a change", "loses data", "is a fuse"], strict=True):
        assert why in note


def test_only_named_requests_and_fuses_are_taken_from_the_foresight():
    later = {"fingerprint": "eeee"}
    foresight = {"asks": [ONE, TWO], "fuses": [FUSE], "expected_fuses": [later]}

    assert approving.unknown_names(waiting(TWO), ["bbbb", "eeee"]) == ["eeee"]
    assert approving.coming(foresight, ["bbbb", "eeee"]) == (
        parsed(TWO),
        waiting(fuses=[later]).fuses,
    )
    assert approving.coming(foresight, ["ffff"]) == ([], [])


@pytest.mark.parametrize(
    ("name", "before", "is_foreign", "asks"),
    [
        ("web-1", [ONE], True, False),
        ("web-1", [{**ONE, "changes": ["cores"]}], False, True),
        ("web-1", [OTHER], False, True),
        ("web-1", [], False, False),
        ("web-1", [], True, True),
        ("aaaa11", [], True, False),
    ],
)
def test_unseen_change_is_asked_about(name, before, is_foreign, asks):
    found = approving.question(
        parsed(ONE), [name], parsed(*before), has_foreign_commit=is_foreign, may_be_old=False
    )

    assert ("has just changed" in found) if asks else not found


@pytest.mark.parametrize(("names", "text"), [([], "all of this"), (["web"], "newest commit")])
def test_all_and_old_manifests_are_asked_about(names, text):
    assert text in approving.question(
        parsed(ONE), names, parsed(ONE), has_foreign_commit=False, may_be_old=True
    )


@pytest.mark.parametrize("danger", ["endangers_others", "leaves_disk"])
@pytest.mark.parametrize(("name", "is_asked"), [("web-1", True), ("aaaa11", False)])
def test_danger_is_asked_about_unless_its_id_is_given(name, is_asked, danger):
    risky = parsed({**ONE, danger: True})

    found = approving.question(risky, [name], risky, has_foreign_commit=False, may_be_old=False)

    assert bool(found) is is_asked


@pytest.mark.parametrize("name", ["web-1", "web"])
def test_name_means_all_routine_requests_of_a_guest_after_one_question(name):
    both = [ONE, request("web-1", "eeee55", Impact.DISCONNECT)]

    def question(*names):
        return asked(both, names, both)

    assert approving.actions_named(waiting(*both), name) == [one["action"] for one in both]
    assert question(name) == "Approve all of this?"
    assert question("aaaa11", "eeee55") == ""


def test_id_that_matches_two_actions_is_not_even_enough_for_a_refusal():
    with pytest.raises(CommandError, match="several"):
        approving.actions_named(waiting(ONE, request("web-2", "aaaa22")), "aaaa", is_refusal=True)


@pytest.mark.parametrize("name", ["web", "web-2"])
def test_name_of_one_guest_is_enough_for_its_only_loss_of_data(name):
    state = replace(waiting(LOSS), guests={"web-2": "web"})

    assert approving.actions_named(state, name) == [LOSS["action"]]


def test_all_names_the_command_for_each_thing_that_it_leaves_out():
    state = waiting(OTHER, LOSS, {**TWO, "endangers_others": True}, fuses=[FUSE])

    commands = [note.split("`")[1] for note in approving.routine_actions(state)[1]]

    assert commands == [
        "qlop undo cccc33",
        "qlop approve dddd44",
        "qlop approve bbbb22",
        "qlop approve aaaa",
    ]


def test_fuse_is_announced_with_all_that_it_holds():
    held = {"actions": [TWO["action"], ONE["action"]], "services": ["wiki", "db"]}
    (fuse,) = waiting(fuses=[FUSE | held]).fuses

    assert approving.fuse_notes(fuse)[1:] == [
        "  reboot: web-1, web-2",
        "  services without a manifest: db, wiki",
    ]


def test_gravest_reason_is_asked_about():
    danger = {**ONE, "endangers_others": True}
    both = {**danger, "leaves_disk": True}

    assert "A disk" in asked([both], ["web"], [OTHER], may_be_old=True)
    assert "just changed" in asked([danger], ["web"], [OTHER], may_be_old=True)
    assert "newest commit" in asked([danger], ["web"], [danger], may_be_old=True)
    assert "this warning" in asked([danger], ["web"], [danger], passes_fuse=True)
    assert asked([ONE], ["web"], [ONE], passes_fuse=True).endswith("let it pass the fuse?")
    assert asked([], ["aaaa"], [], may_be_old=True) == ""


@pytest.mark.parametrize(
    ("name", "is_asked"),
    [("web-1", True), ("cccc", True), ("cccc33", False), (OTHER["action"], False)],
)
def test_new_undoing_is_asked_about_unless_its_whole_id_is_given(name, is_asked):
    assert bool(asked([OTHER], [name], [])) is is_asked


@pytest.mark.parametrize(
    ("name", "count"), [("web-2", 0), ("dddd", 0), ("dddd44", 1), (LOSS["action"], 1)]
)
def test_offer_needs_its_whole_id(name, count):
    state = approval_review.with_offers(waiting(offers=[LOSS]), [name])

    assert len(state.awaiting_approval) == count


def test_undo_means_only_the_changes_by_hand_of_a_guest_and_around_it():
    job = request("job/web", "eeee55", undoes=True, guest="web-1")
    loss = {**LOSS, "undoes": True}

    assert undoing.requests_named(waiting(ONE, OTHER, job), "web", "web") == parsed(OTHER, job)
    assert undoing.requests_named(waiting(loss), "web-2", "web-2") == parsed(loss)
    with pytest.raises(CommandError, match="loses data"):
        undoing.requests_named(waiting(loss), "web", "web")
    with pytest.raises(CommandError, match="web has no change in PVE that qlop can undo"):
        undoing.requests_named(waiting(ONE), "web", "web")


def test_request_is_shown_by_its_text(capsys):
    approval_review.show(parsed({**ONE, "text": ["first", "second"]}), as_json=False)

    assert capsys.readouterr().out.splitlines() == ["first", "second"]


def test_name_of_a_guest_means_its_change_else_its_move_else_its_mount():
    move = request("web-1", "eeee55", action="web-1/move-disk/eeee55")
    mount = request("web-1", "ffff66", remounts=True)

    def unmeant(*requests, name="web-1"):
        return [one.id for one in approving.beside_other_changes(parsed(*requests), [name])]

    assert unmeant(ONE, move, mount) == ["eeee55", "ffff66"]
    assert unmeant(move, mount) == ["ffff66"]
    assert unmeant(TWO, mount) == []
    assert unmeant(ONE, mount, name="ffff66") == []
