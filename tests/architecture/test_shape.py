"""Each feature has the same places, and its files have its name."""

import ast
import re
from pathlib import Path

import pytest

from qlop.cli.help.command_table import COMMANDS

QLOP = Path(__file__).parents[2] / "qlop"
PAGE = (QLOP.parent / "docs/development/architecture.md").read_text()
FOLDERS = [*QLOP.glob("features/*/__init__.py"), *QLOP.glob("watch/*/__init__.py")]
FEATURES = sorted(path.parent.name for path in FOLDERS)
MODULES = sorted(
    path.relative_to(QLOP).with_suffix("").as_posix()
    for path in QLOP.rglob("*.py")
    if path.stem != "__init__"
)
FILES = """
    model/history/folds/NAME manifest/schema/features/NAME manifest/features/NAME
    cycle/safety/features/NAME cli/doctor/NAME
"""
FILES_OR_FOLDERS = """
    features/NAME/plan features/NAME/run features/NAME/show manifest/generated/NAME
    cli/commands/features/NAME cli/recovery/NAME model/features/NAME adapters/pve/calls/NAME
    adapters/pve/parsers/parse_NAME
"""
OF_THE_CORE = {
    # Backups prove that a guest existed, and bring it back, whoever has made them.
    "model/archives/backup_job",
    "rules/builder/backup_content",
    "rules/data/backup_jobs",
    "rules/data/disk_backups",
    "rules/data/judged_backup",
    "rules/existence/own_backups",
    "rules/new_vmid/exposed_backups",
    "rules/new_vmid/first_backup",
    "model/archives/backup_failure",
    "cycle/observer/plan_questions/opened_backups",
    "rules/removal/backup_check",
    "rules/removal/backup_protection",
    "cycle/observer/plan_questions/backup_contents",
    "cycle/observer/plan_questions/backup_search",
    "cli/recovery/chosen_backup",
    # A new volume is in the backups, whoever makes them.
    "rules/config/mount_backups",
    # Each new guest has a source.
    "rules/creation/source_images",
    "rules/ownership/built_templates",
    "rules/placement/find_template",
}


def has_a_place(module):
    places = [*FILES.split(), *(f"{one}(/.*)?" for one in FILES_OR_FOLDERS.split())]
    module = re.sub("^watch/", "features/", module)
    return bool(re.fullmatch("|".join(places).replace("NAME", f"({'|'.join(FEATURES)})"), module))


def test_folders_of_features_have_only_their_places():
    of_features = [module for module in MODULES if re.search("features/|^watch/", module)]

    assert [module for module in of_features if not has_a_place(module)] == []


def test_no_other_file_is_named_after_a_feature():
    words = {name.removesuffix("s") for name in FEATURES} - {"file", "object"}  # Too common.
    named = {one for one in MODULES if any(word in one for word in words)}

    assert {one for one in named if not has_a_place(one)} == OF_THE_CORE


@pytest.mark.parametrize("feature", FEATURES)
def test_commands_of_a_feature_are_in_its_place(feature):
    cells = re.search(rf"^\| `{feature}` \|.*", PAGE, re.MULTILINE)[0].split("|")
    found = {name for name, (path, _) in COMMANDS.items() if f"features.{feature}." in path}

    assert found == {*re.findall("`(.+?)`", cells[3])}


def test_architecture_page_names_each_place():
    assert [one for one in (FILES + FILES_OR_FOLDERS).split() if one not in PAGE] == []


def test_each_large_package_says_why_it_exists():
    def is_large(folder):
        return sum(file.read_text().count("\n") for file in folder.rglob("*.py")) > 2_500

    large = [file for file in QLOP.rglob("__init__.py") if is_large(file.parent)]
    texts = {file: ast.get_docstring(ast.parse(file.read_text())) for file in large}

    assert large
    assert [file for file, text in texts.items() if "\n\n" not in text] == []
