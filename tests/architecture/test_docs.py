"""Test that the documentation lists every hold, law and proof, and that its links work."""

import re
from pathlib import Path

import pytest

from qlop.model.plan.verdict import Hold

ROOT = Path(__file__).parents[2]
HOLDS = (ROOT / "docs" / "holds.md").read_text()
LAWS = (ROOT / "docs" / "testing.md").read_text()
ROW = re.compile(r"^\| `([a-z-]+)` \| (.+) \| (.+) \| (.+) \|$", re.MULTILINE)
NO_STORY = {
    "| A higher impact never needs fewer approvals.",  # covered by a law for all manifests
    "| Address patterns are checked for every replica.",  # such manifests are rejected
    "| A freeze is never ignored.",  # a damaged order file is not part of a cluster
    "| qlop detects a journal that is deleted, replaced or overwritten while it runs.",  # stories have no journal file
    # Stories don't use HTTP.
    "| Answers of PVE never write a secret to the journal, the log or a page.",
    "| A slow server does not block qlop.",
    "| One unreadable entry does not stop qlop.",
}
ENDS = {"time", "cluster", "manifest", "hand", "order", "a new release"}


def test_holds_page_lists_every_hold_once() -> None:
    listed = [row[1] for row in ROW.finditer(HOLDS)]

    assert sorted(listed) == sorted(hold.value for hold in Hold)


def test_every_hold_has_an_end_and_a_remedy() -> None:
    for row in ROW.finditer(HOLDS):
        assert set(row[2].split(", ")) <= ENDS, row[1]
        assert row[3].endswith("."), row[1]
        assert row[4].endswith("."), row[1]


@pytest.fixture(scope="module")
def sources() -> list[str]:
    folders = [
        ROOT / "qlop" / one for one in ("guests", "features", "planner", "safety", "controller")
    ]
    return [path.read_text() for folder in folders for path in folder.rglob("*.py")]


@pytest.mark.parametrize("hold", Hold)
def test_every_hold_is_used_in_the_code(hold: Hold, sources: list[str]) -> None:
    assert any(f"Hold.{hold.name}" in text for text in sources)


def test_tests_of_laws_exist() -> None:
    named = set(re.findall(r"`(test_[a-z_]+)`", LAWS))

    assert named
    for name in sorted(named):
        assert any((ROOT / "tests" / "laws").rglob(f"{name}.py")), name


def test_laws_page_lists_every_test() -> None:
    named = set(re.findall(r"`(test_[a-z_]+)`", LAWS))

    assert {path.stem for path in (ROOT / "tests" / "laws").rglob("test_*.py")} <= named


def test_proofs_of_safety_claims_exist() -> None:
    safety = (ROOT / "docs" / "guarantees.md").read_text()
    rows = [row for row in safety.splitlines() if row.startswith("| ") and "`tests/" in row]

    assert rows
    for row in rows:
        for path in re.findall(r"`(tests/[^`]+)`", row):
            assert (ROOT / path).exists(), path
        for names in re.findall(r"stor(?:y|ies) ((?:`[a-z-]+`(?:, )?)+)", row):
            for name in re.findall(r"`([a-z-]+)`", names):
                assert (ROOT / "tests" / "scenarios" / name / "story.md").is_file(), name


def test_every_safety_claim_has_a_test_and_a_story() -> None:
    safety = (ROOT / "docs" / "guarantees.md").read_text()
    claims = [
        row.split(" | ")
        for table in safety.split("| claim | how | proven by |\n")[1:]
        for row in table.partition("\n\n")[0].splitlines()[1:]
    ]

    assert len(claims) > 30
    for claim, _, proof in claims:
        assert "`tests/" in proof, claim
        assert "stor" in proof.split("`tests/")[-1] or claim in NO_STORY, claim


def test_architecture_page_lists_every_feature() -> None:
    table = (
        (ROOT / "docs" / "architecture.md").read_text().partition("| feature | in manifests")[2]
    )
    folders = (ROOT / "qlop" / "features").glob("*/__init__.py")

    listed = re.findall(r"^\| `(\w+)` ", table.partition("\n\n")[0], re.MULTILINE)

    assert listed == sorted(path.parent.name for path in folders)


def test_readme_links_every_page() -> None:
    readme = (ROOT / "README.md").read_text()

    for page in sorted((ROOT / "docs").glob("*.md")):
        assert f"(docs/{page.name})" in readme, page.name


@pytest.mark.parametrize(
    "page", sorted((ROOT / "docs").glob("**/*.md")), ids=lambda path: path.stem
)
def test_links_between_pages_work(page: Path) -> None:
    for target in re.findall(r"\]\((?!https?:)([^)#]+)", page.read_text()):
        assert (page.parent / target).exists(), target


@pytest.mark.parametrize("page", ["docs/architecture.md", "CONTRIBUTING.md"])
def test_files_named_in_the_guides_exist(page: str) -> None:
    top = "|".join(folder.name for folder in (ROOT / "qlop").iterdir() if folder.is_dir())
    named = re.findall(rf"`((?:qlop|tests|{top})/[\w./]+)`", (ROOT / page).read_text())

    assert len(named) > 5
    missing = [
        one for one in named if not (ROOT / one).exists() and not (ROOT / "qlop" / one).exists()
    ]
    assert missing == []
