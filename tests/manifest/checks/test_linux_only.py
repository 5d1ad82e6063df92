"""Keys that need Linux get a warning in a Windows VM, and the manifest stays valid."""

from dataclasses import replace

import pytest

from qlop.manifest.load import load
from qlop.model.messages.finding import Severity
from tests.manifest import trees
from tests.manifest.checks.test_user_data import CLONE, PATH, SCRIPT

KEYS = {
    "files": "files: [{path: /etc/motd, content: hello}]",
    "provision": f"provision: {{script: {PATH}}}",
    "osUpdates": "osUpdates: {window: {cron: '0 2 * * sat', duration: 3h}}",
    "restartUnit": "health: [{tcp: {port: 80}, heal: {restartUnit: nginx}}]",
}


def warned_keys(spec):
    tree = trees.tree(trees.CLUSTER, trees.service(f"{CLONE}agent: true\n{spec}\n"))
    findings = load(replace(tree, files=(*tree.files, trees.file(SCRIPT, PATH)))).findings
    assert [one.message for one in findings if one.severity is Severity.ERROR] == []
    return [one.message.split()[0] for one in findings if one.code == "wrong-kind"]


@pytest.mark.parametrize(("key", "line"), KEYS.items())
def test_only_windows_gets_the_warning(key, line):
    assert warned_keys(f"osType: win10\n{line}") == [key]
    assert warned_keys(f"osType: l26\n{line}") == []


def test_keys_that_are_switched_off_get_no_warning():
    assert warned_keys("osType: win10\nfiles: []\nosUpdates: {enabled: false}") == []
