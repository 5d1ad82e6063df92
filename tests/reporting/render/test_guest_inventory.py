"""The real Ansible reads the inventory as it was meant, whatever the guests are called."""

import json
import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from qlop.model.addresses.own_addresses import GuestAddress, Source
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.messages.command_error import CommandError
from qlop.reporting.render.status.guest_inventory import inventory
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable
from tests.reporting.render.rows import row, table

NOWHERE = "no-address.invalid"


def ansible(directory: Path, guests: GuestTable, *command: str) -> str:
    (directory / "guests.yaml").write_text(inventory(guests, guests.guests).text, encoding="utf-8")
    done = subprocess.run(
        [*command, "-i", "guests.yaml"],
        cwd=directory,
        env=os.environ | {"ANSIBLE_HOME": str(directory / "ansible"), "LC_ALL": "C.UTF-8"},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    return done.stdout


@pytest.mark.real
@pytest.mark.slow
def test_no_two_guests_or_tags_get_one_name_and_ansible_warns_of_nothing(tmp_path: Path) -> None:
    old = GuestAddress(address="192.0.2.9", card="net0", source=Source.GUEST, is_current=False)
    guests = table(
        row("web", 100, "192.0.2.1", service="web", tags=("DMZ", "a-b")),
        row("web", 101, "fe80::1", "2001:db8::1", tags=("dmz", "a_b", "patient-data")),
        row("web-101", 102, "192.0.2.2", power=Power.STOPPED, kind=GuestKind.CONTAINER),
        row("db[1:3]", 103, "-oPort=1", "2001:db8::2%{{ 6 * 7 }}", "127.0.0.2", os_type="win11"),
        row("db:22", 104, addresses=(old,), os_type="other"),
        row("all", 105, "192.0.2.3", power=Power.UNKNOWN, node="pve2"),
        row("tag_dmz", 106, "192.0.2.4"),
        row("gone", 107, service="gone", power=None),
    )

    listed = json.loads(
        ansible(tmp_path, guests, "ansible-inventory", "--list"),
        object_hook=lambda found: found.get("__ansible_unsafe", found),
    )

    hosts = listed.pop("_meta")["hostvars"]
    assert {name: (host["qlop_vmid"], host["ansible_host"]) for name, host in hosts.items()} == {
        "web": (100, "192.0.2.1"),
        "web-101-101": (101, "2001:db8::1"),
        "web-101": (102, NOWHERE),
        "db-1-3-103": (103, NOWHERE),
        "db-22-104": (104, NOWHERE),
        "all-105": (105, NOWHERE),
        "tag-dmz-106": (106, "192.0.2.4"),
    }
    del listed["all"]
    assert {
        group: sorted(hosts[name]["qlop_vmid"] for name in members["hosts"])
        for group, members in listed.items()
    } == {
        "tag_dmz": [100, 101],
        "tag_a_dash_b": [100],
        "tag_a_underscore_b": [101],
        "tag_patient_data": [101],
        "service_web": [100],
        "node_pve_1": [100, 101, 102, 103, 104, 106],
        "node_pve2": [105],
        "type_vm": [100, 101, 103, 104, 105, 106],
        "type_container": [102],
        "os_linux": [100, 101, 102, 105, 106],
        "os_windows": [103],
        "not_running": [102],
        "no_address": [102, 103, 104, 105],
    }


@pytest.mark.real
@pytest.mark.slow
def test_playbook_gets_each_text_as_it_is(tmp_path: Path) -> None:
    texts = (
        "{{ 6 * 7 }}",
        "1 {% if true %}x{% endif %} {# y #}",
        '"\n  ansible_port: 1 \\ \x1b\x7f\x85\u2028 é😀',
        "010",
        "yes",
        "2027-01-04",
    )
    guests = table(
        *(
            row(text, vmid, node=text, service=text, os_type=text, tags=("{{6*7}}", "010"))
            for vmid, text in enumerate(texts, 100)
        )
    )
    (tmp_path / "play.yaml").write_text(
        """
- hosts: 6-7-100
  connection: local
  gather_facts: false
  vars: {ansible_host: 127.0.0.1, ansible_python_interpreter: /usr/bin/python3}
  tasks:
    - ansible.builtin.copy:
        dest: seen.txt
        content: |
          {% for host in groups.all %}{% set own = hostvars[host] %}
          seen {{ [own.qlop_name, own.qlop_node, own.qlop_service, own.qlop_os_type, own.qlop_tags] | to_json }}
          {% endfor %}
"""
    )

    ansible(
        tmp_path, guests, "ansible-playbook", "play.yaml", "-e", f"ansible_remote_tmp={tmp_path}"
    )

    lines = (tmp_path / "seen.txt").read_text().splitlines()
    assert [json.loads(text.removeprefix("seen ")) for text in lines] == [
        [text, text, text, text, ["010", "{{6*7}}"]] for text in texts
    ]


def test_filter_changes_no_name_and_the_notes_tell_of_each_surprise() -> None:
    guests = table(row("web", 100, tags=("a-b",)), row("web", 101, tags=("a.b",)))

    made = inventory(guests, guests.guests[:1])

    assert "web-101" not in made.text
    host, group, address = made.notes
    assert "web (100) is the host web-100" in host
    assert "a-b is the group tag_a_dash_b" in group
    assert "without a known address of their own: web-100." in address


def test_outdated_table_gives_no_inventory() -> None:
    guests = replace(table(row("web", 100, "192.0.2.1")), problem="The cluster has no quorum.")

    with pytest.raises(CommandError, match="no quorum"):
        inventory(guests, guests.guests)


def read(*rows: GuestRow) -> tuple[dict, dict, str]:
    """Return the address of each host, the hosts of each group, and the notes."""
    found = inventory(table(*rows), rows)
    written = yaml.load(found.text, Loader=yaml.BaseLoader)["all"]
    hosts = {host: values["ansible_host"] for host, values in written["hosts"].items()}
    groups = {name: [*group["hosts"]] for name, group in written["children"].items()}
    return hosts, groups, " ".join(found.notes)


@pytest.mark.parametrize(
    ("guest", "address"),
    [
        (row("web", 100, "192.0.2.1", "192.0.2.2"), "192.0.2.1"),
        (row("web", 100, "fe80::1", "2001:db8::1"), "2001:db8::1"),
        (row("web", 100, "-oPort=1", "2001:db8::2%eth0", "127.0.0.2"), NOWHERE),
        (row("web", 100, "192.0.2.1", power=Power.STOPPED), NOWHERE),
    ],
)
def test_host_gets_only_an_address_at_which_it_answers(guest: GuestRow, address: str) -> None:
    hosts, groups, _ = read(guest)

    assert hosts == {"web": address}
    assert bool(groups["no_address"]) == (address == NOWHERE)


def test_shared_name_stays_with_the_guest_of_the_manifests() -> None:
    hosts, groups, notes = read(
        row("web", 100, service="web"), row("web", 101), row("web-101", 102)
    )

    assert [*hosts] == ["web", "web-101-101", "web-101"]
    assert groups["service_web"] == ["web"]
    assert "Guest web (101) is the host web-101-101" in notes


def test_notes_name_the_hosts_that_a_group_may_miss() -> None:
    _, groups, notes = read(
        row("ad", 100, os_type="win11", power=Power.STOPPED),
        row("bsd", 101, os_type="other"),
        row("dark", 102, tags=None),
    )

    assert (groups["os_windows"], groups["os_linux"]) == (["ad"], ["dark"])
    assert groups["not_running"] == ["ad"]
    assert "neither os_linux nor os_windows: bsd." in notes
    assert "in no group of a tag: dark." in notes
