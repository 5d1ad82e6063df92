"""The VM saves the settings that cloud-init would undo, and nothing that must run only once."""

import json
import subprocess

import pytest
import yaml

from qlop.rules.creation import cloud_init_cd
from qlop.rules.creation.kept_settings import in_template, in_vm
from tests import builders

pytestmark = pytest.mark.real

CONFIG = "#cloud-config\n"
EDIT = "sed -i s/a/b/ /etc/apt/sources.list"


def saved(commands, root):
    """Run the commands with ``root`` in place of /etc, and return the saved settings."""
    subprocess.run(["sh", "-c", commands.replace(" /etc/", f" {root}/")], check=True)
    return [yaml.safe_load(one.read_text()) for one in root.glob("cloud/cloud.cfg.d/*.cfg")]


@pytest.mark.parametrize(
    ("text", "kept"),
    [
        (CONFIG + "apt: {conf: a'é$(b), sources: {c: {}}}", {"apt": {"conf": "a'é$(b)"}}),
        (CONFIG + "apt_mirror: a\napt_upgrade: true", {"apt_mirror": "a"}),
        (CONFIG + "x: &a {proxy: b}\napt: *a", {"apt": {"proxy": "b"}}),
        (
            CONFIG + "disable_root: false\nssh_pwauth: true",
            {"disable_root": False, "ssh_pwauth": None},
        ),
        (
            CONFIG + "locale: id_ID.UTF-8\ntimezone: Asia/Jakarta",
            {"locale": False, "timezone": ""},
        ),
        (f"#!/bin/sh\n{EDIT}", {"apt": {"preserve_sources_list": True}}),
        (
            CONFIG + f"apt_proxy: a\nruncmd: [{EDIT}]",
            {"apt_proxy": "a", "apt_preserve_sources_list": True},
        ),
        (f"#cloud-config-archive\n{json.dumps(['apt: {proxy: a}'])}", {"apt": {"proxy": "a"}}),
    ],
)
def test_setting_is_saved_in_a_template_and_in_a_vm(text, kept, tmp_path):
    assert saved(in_template(text) + in_vm(text, "ani"), tmp_path) == [kept, kept]


def test_other_user_data_needs_no_commands_and_keeps_its_cd():
    text = CONFIG + f"# {EDIT}\npackages: [a]\nbootcmd: [b]\nruncmd: [{EDIT}.d/own.list]\n1: 2"

    assert in_template(text) == in_vm(text, "ani") == ""


def test_clones_inherit_nothing_that_concerns_one_machine(tmp_path):
    own = {"preserve_hostname": True, "ssh_deletekeys": False, "growpart": {"mode": "off"}}
    users = ["default", {"name": "ani", "sudo": None}, {"name": "budi", "sudo": "ALL=(ALL) ALL"}]
    text = CONFIG + json.dumps(own | {"users": users})

    assert in_template(text) == ""
    assert saved(in_vm(text, "ani"), tmp_path) == [
        own | {"system_info": {"default_user": {"sudo": None}}}
    ]


def test_mounts_of_a_template_lose_the_mark_of_cloud_init(tmp_path):
    (tmp_path / "fstab").write_text("nas:/a /a nfs ro,comment=cloudconfig 0 0\n")

    saved(in_template(CONFIG + "mounts: [['nas:/a', /a, nfs, ro]]"), tmp_path)

    assert (tmp_path / "fstab").read_text() == "nas:/a /a nfs ro 0 0\n"


@pytest.mark.parametrize(
    ("users", "user"),
    [
        ("[{name: ani, sudo: false}]", {"name": "ani", "sudo": False, "groups": ""}),
        ("{ani: {lock-passwd: false}}", {"name": "ani", "lock_passwd": False}),
        ("[{name: ani, shell: /bin/sh, gecos: 2020-01-01}]", {"name": "ani", "shell": "/bin/sh"}),
        ("[{name: budi, sudo: false}]", "ani"),
    ],
)
def test_entry_of_the_user_overrides_the_defaults_of_the_image(users, user):
    vm = builders.desired_guest(options={"ciuser": "ani"})

    files = dict(cloud_init_cd.user_data_cd(vm, f"{CONFIG}users: {users}").cd_files)

    assert yaml.safe_load(yaml.safe_load(files["vendor-data"])[1]["content"])["user"] == user
