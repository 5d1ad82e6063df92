"""User data is text without secrets, a file with such a text, or a snippet."""

import json
from dataclasses import replace

import pytest

from qlop.manifest.load import load
from qlop.model.desired.state import user_data_of
from qlop.model.privileges import Feature
from qlop.planner.required_privileges import required_features
from tests.manifest import trees

CLONE = "type: vm\nmemory: 1GiB\nreplicas: 2\nsource: {clone: {template: debian}}\n"
SCRIPT = '#!/bin/sh\nname=a; echo "${name} {index}"\n'
CONFIG = "#cloud-config\n"


def loaded(value, spec=CLONE, file=SCRIPT):
    spec += f"cloudInit: {{userData: {json.dumps(value)}}}\n" if value else ""
    tree = trees.tree(trees.CLUSTER, trees.service(spec))
    return load(replace(tree, files=(*tree.files, trees.file(file, "provision/first.sh"))))


@pytest.mark.parametrize("value", [SCRIPT, "provision/first.sh"])
def test_each_replica_gets_the_text_unchanged(value):
    desired = loaded(value).desired

    assert [user_data_of(one.source) for one in desired.guests.values()] == [SCRIPT, SCRIPT]
    assert not any("cicustom" in one.options for one in desired.guests.values())
    assert Feature.IMAGES in required_features(desired)


def test_snippet_needs_no_cd():
    desired = loaded("nas:snippets/user-{index}.yaml").desired
    last = [*desired.guests.values()][-1]

    assert last.options["cicustom"] == {"user": "nas:snippets/user-2.yaml"}
    assert not user_data_of(last.source)
    assert Feature.IMAGES not in required_features(desired)


def test_other_content_of_the_file_is_a_new_revision():
    old, new = (loaded("provision/first.sh", file=SCRIPT + end).desired for end in ("", "true"))

    assert old.revision != new.revision


@pytest.mark.parametrize(
    ("text", "code"),
    [
        (CONFIG + "password: hunter2", "secret-in-manifest"),
        (CONFIG + "users: [default, {name: a, plain_text_passwd: hunter2}]", "secret-in-manifest"),
        (CONFIG + "chpasswd: {users: [{name: a, password: hunter2}]}", "secret-in-manifest"),
        (CONFIG + "chpasswd: {list: 'root:hunter2'}", "secret-in-manifest"),
        ("#!/bin/sh\necho 'root:hunter2' | chpasswd", "secret-in-manifest"),
        (f"#!/bin/sh\nusermod -p '$6$hunter2${'a' * 86}' root", "secret-in-manifest"),
        ("#!/bin/sh\n-----BEGIN OPENSSH PRIVATE KEY-----\nhunter2", "secret-in-manifest"),
        (CONFIG + "power_state: {mode: reboot}", "contradiction"),
        (CONFIG + "a: [hunter2", "malformed"),
        ("#cloud-config packages: [hunter2]\n", "malformed"),
        ("packages: [hunter2]\n", "malformed"),
        ("#!/bin/sh\r\ntrue\r\n", "malformed"),
    ],
)
def test_invalid_text_is_refused_without_quoting_it(text, code):
    for found in (loaded(text), loaded("provision/first.sh", file=text)):
        finding = trees.only(found)

        assert (finding.code, found.desired) == (code, None)
        assert finding.origin is not None
        assert "hunter2" not in repr(finding)


def test_text_may_name_passwords():
    text = CONFIG + (
        "chpasswd: {expire: false}\nusers: [{name: a, lock_passwd: true}]\n"
        "write_files: [{path: /etc/nsswitch.conf, content: 'passwd: files'}]\n"
        "runcmd: ['echo \"root:$(cat /run/p)\" | chpasswd']\n"
    )

    assert not loaded(text).findings


@pytest.mark.parametrize(
    ("value", "spec", "text"),
    [
        ("provision/frist.sh", CLONE, "provision/first.sh"),
        ("first.sh", CLONE, "provision/FILE"),
        (SCRIPT, "type: vm\nmemory: 1GiB\nsource: {existing: true}\n", "runs only in"),
        (SCRIPT, CLONE + "osType: win11\n", "Windows"),
        (SCRIPT, CLONE + "networks: [{bridge: vmbr0, address: '10.0.0.{index}/24'}]\n", "dns:"),
        (
            "",
            CLONE.replace("vm", "container") + "container: {password: {localSecret: a}}\n",
            "source.archive",
        ),
    ],
)
def test_what_would_have_no_effect_is_reported(value, spec, text):
    assert text in repr(loaded(value, spec).findings)
