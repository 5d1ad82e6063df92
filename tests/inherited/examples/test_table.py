"""No YAML block of the manual is without a test, and no test gives it more than the manual says."""

import ast

import pytest
import yaml

from qlop.cli.settings import settings_file
from tests.guides import blocks
from tests.inherited.examples import manual
from tests.inherited.examples.bench import write_private
from tests.inherited.examples.case import Case
from tests.inherited.examples.table import CASES, ELSEWHERE, SETTINGS

pytestmark = pytest.mark.slow  # reads all pages

_API = "api: {endpoints: ['https://pve1.example.org:8006'], token_id: 'qlop@pve!daemon'}\n"
_GIT = "git: {url: 'https://git.example.org/it/cluster.git'}\n"


def test_each_yaml_block_has_one_case():
    tested = [*(name for case in CASES for name in case.examples), *SETTINGS, *ELSEWHERE]

    assert sorted(tested) == sorted(manual.examples()), "see tests/inherited/examples/table.py"


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_manual_names_each_need_beside_the_example(case: Case):
    text = manual.beside(case.name)

    assert [need.words for need in case.needs if need.words not in text] == []


@pytest.mark.parametrize("name", SETTINGS)
def test_settings_are_valid(name: str, tmp_path):
    example, text = yaml.safe_load(manual.text_of(name)), manual.beside(name)
    settings = yaml.safe_load(_API + _GIT if example.keys() & {"git", "fleet"} else _API)
    for section, keys in example.items():
        settings[section] = settings[section] | keys if section in settings else keys
    if "`git.known_hosts`" in text and "git" in settings:
        settings["git"]["known_hosts"] = "/etc/qlop/git-known-hosts"
    if "`/etc/qlop/git-comments-token`" in text:
        write_private(tmp_path / "git-comments-token", "token")
    file = tmp_path / "qlop.yaml"
    file.write_text(yaml.safe_dump(settings))

    loaded = settings_file.load(file=file, environ={"QLOP_API_TOKEN_SECRET": "s"}, overrides={})

    assert example.keys() <= loaded.settings.model_fields_set


@pytest.mark.parametrize("name", ELSEWHERE)
def test_block_of_another_program_names_its_test(name: str):
    file, test = ELSEWHERE[name]
    functions = ast.parse((blocks.ROOT / file).read_text()).body

    assert test in {getattr(function, "name", "") for function in functions}
