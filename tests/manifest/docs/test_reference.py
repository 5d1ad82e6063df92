"""The manifest reference is up to date and complete."""

from pathlib import Path

from qlop.manifest.schema.documents import KINDS
from tests.manifest.docs.reference import render_reference

ROOT = Path(__file__).parents[3]


def test_reference_is_up_to_date() -> None:
    written = (ROOT / "docs" / "manifests.md").read_text()

    assert written == render_reference(), "run scripts/reference"


def test_keys_of_a_guest_are_listed_once() -> None:
    text = render_reference()

    assert text.count("\n| `guestName` |") == 1
    assert "| `guest` * | [mapping](#service-spec) |" in text


def test_every_key_has_a_description() -> None:
    text = render_reference()

    for kind in KINDS:
        assert f"\n## {kind}\n" in text
    assert "|  |" not in text
