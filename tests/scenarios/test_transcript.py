"""A transcript changes with the behaviour of qlop, and not with its words."""

import pytest

from tests.scenarios import sentences, story
from tests.scenarios.transcript import Transcript

NAMES = {"web", "db", "lis"}
MESSAGE = (
    "The change of 10000 (onBoot false -> true) waits for db (impact: reboot). Run `qlop plan`."
)


def told(message, codes="subject-held dependency"):
    transcript = Transcript(lambda: 5.0, "/nowhere")
    transcript.line("web", message, codes=codes, message=message)
    return transcript


def test_other_words_change_only_the_sentences():
    old = told(MESSAGE)
    new = told("See `qlop plan`: db delays web (10000), onBoot false -> true (impact: reboot).")

    assert new.behaviour("whole", NAMES) == old.behaviour("whole", NAMES)
    assert old.sentences(NAMES) == {"The change of # waits for # (impact: #).", "Run #."}
    assert new.sentences(NAMES).isdisjoint(old.sentences(NAMES))


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("10000", "10001"),
        ("db", "lis"),
        ("false -> true", "true -> false"),
        ("reboot", "data loss"),
        ("qlop plan", "qlop approve"),
    ],
)
def test_other_facts_change_only_the_transcript(old, new):
    before, after = told(MESSAGE), told(MESSAGE.replace(old, new))

    assert after.behaviour("whole", NAMES) != before.behaviour("whole", NAMES)
    assert after.sentences(NAMES) == before.sentences(NAMES)


def test_action_keeps_its_direction():
    moved = told("migrate web from pve2 to pve1", "action-started migrate")

    assert moved.behaviour("whole", NAMES).endswith("action-started migrate | pve2, pve1\n")


def test_sentence_is_gone_only_if_no_story_has_it(tmp_path):
    file = tmp_path / "sentences"
    file.write_text("Kept.\nOld.\n")
    everywhere = {name: {"Kept.", "New."} for name in story.names()}

    assert sentences.difference({"one": {"Kept.", "New."}}, file) == "+ New.\n"
    assert sentences.difference(everywhere, file) == "+ New.\n- Old.\n"
    sentences.accept(everywhere, file)
    assert file.read_text() == "Kept.\nNew.\n"
