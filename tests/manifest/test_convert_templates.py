"""Errors in a Template have their file and line, and only changes of its content count."""

import pytest

from qlop.manifest.load import load
from tests.manifest import trees

HEAD = "apiVersion: qlop/v1\nkind: Template\nmetadata: {name: base}\nspec:\n"
KEYS = {"image": "debian-13", "storage": "local-lvm", "networks": "[{bridge: vmbr0}]"}
URL = "url: 'https://mirror.test/a.qcow2'"
SHORT = "type: vm\nmemory: 1GiB\nsource: {image: debian-13}\n"
CLONE = "type: vm\nmemory: 1GiB\nsource: {clone: {template: base}}\n"
DISK, NET = (
    "disks: [{slot: scsi0, storage: local-lvm, size: 8GiB}]\n",
    "networks: [{bridge: vmbr0}]\n",
)


def template(**keys):
    """Return a Template whose line 5 has the first of ``keys``."""
    spec = keys | {key: value for key, value in KEYS.items() if key not in keys}
    return HEAD + "".join(f"  {key}: {value}\n" for key, value in spec.items())


def loaded(text, *services):
    return load(trees.tree(trees.CLUSTER, *services, base=text))


@pytest.mark.parametrize(
    ("key", "value", "text"),
    [
        ("image", "debian-99", "debian-99"),
        ("image", f"{{{URL}}}", "requires a checksum"),
        ("storage", "local-lmv", "did you mean"),
        ("size", "3 GB", "3GiB"),
        ("networks", "[]", ""),
        ("networks", "[{bridge: vmbr0, gateway: 10.0.0.1}]", "gateway"),
        ("networks", "[{bridge: vmbr0, address: 10.0.0.5/24, gateway: 10.0.0.5}]", "gateway"),
        ("networks", "[{address: dhcp}]", "bridge"),
        ("packages", "['a; reboot']", "name of a package"),
        ("userData", "'runcmd: []'", "begin it with"),
        ("userData", '"#cloud-config\\na: 1\\n b: 2"', "line 3 of userData is not valid YAML"),
        ("userData", '"#cloud-config\\n- a"', "has no keys"),
        ("userData", f'"#cloud-config\\n{"[" * 3000}"', "not valid YAML"),
        ("userData", "provision/none.yaml", "was not found"),
        ("userData", "nas:snippets/a.yaml", "can't use a snippet"),
        ("userData", f"'#!{'x' * 300_000}'", "more than"),
        ("provision", "{playbooks: [provision/none.yaml]}", "none.yaml"),
        ("provision", "{script: provision/a.sh, via: ssh}", "remove via"),
        ("health", "[{agent: true, heal: {restart: true}}]", "remove heal"),
        ("health", "[{agent: true, tcp: {port: 22}}]", ""),
        ("renew", "sometimes", "sometimes"),
        ("efiDisk", "{storage: none}", "none"),
        ("replicas", "2", "replicas"),
    ],
    ids=lambda value: value[:30],
)
def test_error_has_the_line_of_its_key(key, value, text):
    result = loaded(template(**{key: value}))

    assert result.desired is None
    assert {(one.origin.file, one.origin.line) for one in result.findings} == {("base.yaml", 5)}
    assert text.lower() in " ".join(f"{one.text} {one.hint}" for one in result.findings).lower()


@pytest.mark.parametrize(
    "text",
    [
        "#cloud-config",
        "#cloud-config\\nruncmd: [a]",
        "#!/bin/sh\\na: b: [",
        "#cloud-config-archive\\n- a",
    ],
)
def test_valid_user_data_is_kept(text):
    found = loaded(template(userData=f'"{text}"')).desired.templates["base"]

    assert found.user_data == text.replace("\\n", "\n")


def test_name_is_unique_and_short_but_may_be_that_of_a_service():
    twice = trees.only(loaded(f"{template()}---\n{template()}"))
    long = trees.only(loaded(template().replace("base", "b" * 51)))

    assert (twice.code, twice.origin.line) == ("duplicate-name", 11)
    assert (long.code, long.origin.line) == ("name-too-long", 3)
    assert loaded(template(), trees.service(name="base")).findings == ()


def test_container_cannot_use_a_template():
    service = trees.service("type: container\nmemory: 1GiB\nsource: {clone: {template: base}}\n")

    found = trees.only(loaded(template(), service))

    assert (found.origin.file, found.field) == ("a.yaml", "spec.source")


@pytest.mark.parametrize(
    ("key", "value", "is_new"),
    [
        ("packages", "[git]", True),
        ("userData", "'#!/bin/sh'", True),
        ("storage", "nas", True),
        ("memory", "2GiB", True),
        ("health", "[{agent: true}]", True),
        ("networks", "[{bridge: vmbr1}]", False),
        ("renew", "'0 3 * * 0'", False),
    ],
)
def test_change_needs_a_new_version_if_clones_see_it(key, value, is_new):
    before, after = (loaded(template(**keys)).desired for keys in ({}, {key: value}))

    assert (before.templates["base"].digest != after.templates["base"].digest) is is_new
    assert before.revision != after.revision


def test_short_name_has_one_version_for_all_services():
    web, app = trees.service(SHORT + DISK + NET), SHORT + DISK.replace("local-lvm", "nas") + NET
    alone, both = trees.loaded(web), trees.loaded(trees.service(app, "app"), web)

    (one,), (other,) = alone.desired.templates.values(), both.desired.templates.values()
    assert (one.digest, len(other.users)) == (other.digest, 2)


@pytest.mark.parametrize(
    "rest",
    [
        DISK,
        NET,
        f"{NET}disks: [{{slot: scsi0, size: 8GiB}}]\n",
        f"{NET}disks: [{{slot: scsi0, storage: none, size: 8GiB}}]\n",
        f"{NET}disks: [{{slot: scsi0, volume: 'nas:100/vm-100-disk-0.raw'}}]\n",
        f"{DISK}networks: [{{address: dhcp}}]\n",
    ],
)
def test_incomplete_service_with_a_short_name_has_an_error_in_its_file(rest):
    result = trees.loaded(trees.service(SHORT + rest))

    assert result.desired is None
    assert {one.origin.file for one in result.findings} == {"a.yaml"}


def test_image_gets_the_controller_for_iothread():
    result = loaded("", trees.service(SHORT + NET + DISK.replace("}", ", iothread: true}")))

    assert result.findings == ()


def test_false_is_not_sent_for_a_bus_without_the_property():
    spec = CLONE + DISK.replace("}]", "}, {slot: sata0, storage: nas, size: 1GiB, iothread: no}]")

    (guest,) = loaded(template(), trees.service(spec)).desired.guests.values()

    assert [one.properties for one in guest.disks if one.slot == "sata0"] == [{}]


@pytest.mark.parametrize(
    ("disk", "is_warned"),
    [
        ("slot: virtio0", True),
        ("slot: sata0", True),
        ("slot: scsi0", False),
        ("slot: scsi1", False),
        ("slot: virtio0, persistent: true", False),
    ],
)
def test_clone_whose_first_disk_is_not_the_system_disk_gets_a_warning(disk, is_warned):
    spec = CLONE + DISK.replace("slot: scsi0", disk)

    found = loaded(template(), trees.service(spec)).findings

    assert ["new, empty disk" in one.message for one in found] == [True] * is_warned
