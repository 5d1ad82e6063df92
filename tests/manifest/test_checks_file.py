"""The file with the checks of unmanaged guests."""

import pytest

from qlop.manifest.checks_file import load_checks
from qlop.model.desired.manifest_files import SourceFile
from qlop.model.guest.health import check_text

FILE = """\
guests:
  - vmid: 108
    name: billing
    address: 10.10.20.108/24
    health:
      - {protocol: rdp}
      - {http: {port: 80}, card: net1}
"""


def load(text):
    content = text if isinstance(text, bytes) else text.encode()
    return load_checks(SourceFile(path="checks.yaml", content=content, size_bytes=len(content)))


@pytest.mark.parametrize("text", [FILE, FILE.replace("\n", "\r\n").encode("utf-8-sig")])
def test_entry_has_its_address_and_checks(text):
    (entry,) = load(text).entries

    assert (entry.vmid, entry.address) == (108, "10.10.20.108")
    assert [*map(check_text, entry.checks)] == ["rdp :3389", "http net1:80/"]


@pytest.mark.parametrize("text", ["", "# Nothing yet.\n", "guests: []\n"])
def test_empty_file_has_no_entry(text):
    assert load(text).entries == ()


@pytest.mark.parametrize(
    ("old", "new", "line", "words"),
    [
        ("protocol: rdp", "command: ls", 6, "exactly one of protocol, http and tcp"),
        ("protocol: rdp", "protocol: rdp, heal: {restart: true}", 6, "heals no unmanaged"),
        ("protocol: rdp", "protocol: rpd", 6, "rdp"),
        ("protocol: rdp", "protocol: {name: rdp, verify: false}", 6, "only for tls"),
        ("{port: 80}", "{port: 80, headers: [{name: A, secret: b}]}", 7, "secret"),
        ("10.10.20.108/24", "billing.lan", 4, "not a valid address"),
        ("guests:\n", "guests:\n  - {vmid: 108}\n", 3, "two entries"),
        ("guests:\n", "guests:\n  - {vmid: 108, id: 'uuid:1'}\n", 3, "two entries"),
    ],
)
def test_error_names_its_line(old, new, line, words):
    loaded = load(FILE.replace(old, new))

    assert loaded.entries is None
    assert loaded.findings[0].origin.line == line
    assert words in f"{loaded.findings[0].message} {loaded.findings[0].hint}"


def test_tcp_check_of_mariadb_is_warned_of():
    loaded = load(FILE.replace("protocol: rdp", "tcp: {port: 3306}"))

    assert loaded.entries is not None
    assert [finding.code for finding in loaded.findings] == ["harmful-check"]
