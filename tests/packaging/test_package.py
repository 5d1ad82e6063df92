"""The packages are installed, upgraded and removed as ``docs/install.md`` describes."""

import json
import re
import shutil
import subprocess
import zipfile
from collections.abc import Callable
from pathlib import Path

import pytest
from packaging.version import Version

from deb.interpreter import assemble
from pvesim.cluster_spec import DEFAULT_TOKEN
from qlop.cli import main
from tests.e2e import served
from tests.guides import blocks
from tests.guides.guide import Guide
from tests.packaging.machine import HAS_SYSTEMD, Machine
from tests.packaging.test_requirements import pins, pins_of_interpreter

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds and installs the package
    pytest.mark.timeout(900),
]
ROOT = Path(__file__).parents[2]
BUILD = "scripts/package\n"
"""The fixture ``package`` has run this line."""
JOURNAL = "/var/lib/qlop/journal.sqlite3"
NEXT_VERSION = r"""
mv dist old; mkdir dist
dpkg-deb --raw-extract old/*.deb next
sed -i 's/^Version: .*/Version: 99/' next/DEBIAN/control
cd next/usr/lib/qlop/lib/*/site-packages/qlop
echo 99 >built_version.txt
sed -i 's/^FORMAT = .*/FORMAT = 99/' adapters/journal/record_json.py
cd; dpkg-deb -Znone --build next dist; rm -r next
"""
"""Builds a later version, which writes records in a new format."""


def test_wheel_has_all_files_of_the_program(package: Path) -> None:
    files = [
        file for name in ("qlop", "systemd", "prometheus") for file in (ROOT / name).rglob("*")
    ]
    names = [str(file.relative_to(ROOT)) for file in files if file.is_file()]
    wanted = {f"qlop/{name.removeprefix('qlop/')}" for name in names if "__pycache__" not in name}

    with zipfile.ZipFile(next(package.parent.glob("*.whl"))) as wheel:
        assert wanted - set(wheel.namelist()) == set()


def test_checksums_cover_all_files_of_a_release(package: Path) -> None:
    (sums,) = package.parent.glob("*.sha256")

    output = subprocess.check_output(["sha256sum", "-c", sums], cwd=sums.parent, text=True)

    others = set(package.parent.iterdir()) - {sums}
    assert set(output.splitlines()) == {f"{file.name}: OK" for file in others}


def test_release_lists_the_pinned_libraries(package: Path) -> None:
    (file,) = package.parent.glob("*.libraries.txt")
    rows = [line.split() for line in file.read_text().splitlines()]

    assert {row[1]: row[2] for row in rows if row[0] == "PyPI"} == pins("base.txt")
    assert {row[1]: row[2] for row in rows if row[0] == "conda"} == pins_of_interpreter()
    assert [row[1] for row in rows if row[0] == "npm"] == ["htm", "preact", "uplot"]


def test_package_names_its_builder_and_its_version(machine: Machine, package: Path) -> None:
    builder = "Ani & Budi / IT <it@example.org>"
    machine.run("dpkg --install dist/*.deb")

    assert machine.run("dpkg-query -W -f '${Maintainer}' qlop") == builder
    changelog = machine.run("zcat /usr/share/doc/qlop/changelog.gz")
    assert changelog.startswith(f"qlop ({version_of(package)}) ")
    assert f"\n -- {builder}  " in changelog


@pytest.mark.guide("install.md", "1. Install the program")
def test_package_is_complete_and_leaves_nothing(
    guide: Guide, machine: Machine, node: Callable[[list[str]], str], package: Path
) -> None:
    assert "qlop setup NODE" in machine.run(guide.take(BUILD).removeprefix(BUILD))

    assert machine.run("qlop --version") == f"qlop {version_of(package)}\n"
    assert machine.run("dpkg-query -W -f '${Version}' qlop") == version_of(package)
    check_guest_is_created(machine, node, "qlop", 10000)
    machine.run("! systemctl is-active qlop")
    assert "/var/lib/qlop:/usr/sbin/nologin" in machine.run("getent passwd qlop")
    manual = machine.run("man --warnings qlop qlop-setup")
    assert [name for name in main.COMMANDS if f"qlop-{name}(1)" not in manual] == []
    assert "--fingerprint SHA256" in manual
    assert "warning:" not in manual
    assert completed(machine, "qlop doct") == ["doctor"]
    assert completed(machine, "qlop setup pve1 --fi") == ["--fingerprint"]
    assert "do" in completed(machine, "qlop sim ''")
    machine.run("qlop validate /usr/share/qlop/desired-state")
    guides = "".join(page.read_text() for page in (ROOT / "docs").rglob("*.md"))
    machine.run(" ".join(["ls", *re.findall(r"/usr/share/qlop[\w./-]*\w", guides)]))
    machine.run(" ".join(["cd /usr/share/doc/qlop/docs; ls", *blocks.PAGES]))
    assert machine.run("dpkg --verify qlop") == ""

    machine.run("dpkg --purge qlop")
    places = "/etc /var /usr/bin /usr/lib /usr/share /usr/share/man /usr/lib/systemd"
    assert machine.run(f"find {places} -maxdepth 2 -name 'qlop*' 2>/dev/null", code=None) == ""


def version_of(package: Path) -> str:
    """Return the version in the name of the wheel."""
    (wheel,) = package.parent.glob("*.whl")
    return wheel.name.split("-")[1]


def check_guest_is_created(
    machine: Machine, node: Callable[[list[str]], str], program: str, vmid: int
) -> None:
    """Apply a manifest with the installed program. The machine has no source directory."""
    token_id, _, secret = DEFAULT_TOKEN.partition("=")
    machine.run("mkdir -p site")
    machine.path("/root/ca.pem").write_text(node(["cat /etc/pve/pve-root-ca.pem"]))
    machine.path("/root/site/cluster.yaml").write_text(served.PREAMBLE)
    machine.path(f"/root/site/{vmid}.yaml").write_text(served.service(f"new{vmid}"))

    machine.run(
        f"export QLOP_API_TOKEN_ID='{token_id}' QLOP_API_TOKEN_SECRET={secret}"
        " QLOP_API_ENDPOINTS=https://pve1:8006 QLOP_API_CA_FILE=/root/ca.pem"
        " QLOP_DESIRED_STATE=/root/site QLOP_JOURNAL=/root/state/journal.sqlite3\n"
        f"{program} apply; {program} plan"
    )

    assert f"name: new{vmid}\n" in node([f"cat /etc/pve/{vmid}.conf"])


def completed(machine: Machine, words: str) -> list[str]:
    return machine.run(
        f". /usr/share/bash-completion/completions/qlop; COMP_WORDS=({words});"
        ' COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _qlop; echo "${COMPREPLY[@]}"'
    ).split()


@pytest.mark.guide("privileges.md", "Create the token")
@pytest.mark.guide("install-by-hand.md", "Settings", "Check the plan", "Run it")
@pytest.mark.guide("install.md", "Who may use the commands")
@pytest.mark.guide("install.md", "The page and the metrics", "Upgrade", "Downgrade", "Uninstall")
def test_journal_survives_upgrade_and_downgrade_and_dumps_survive_a_purge(
    guide: Guide, machine: Machine, node: Callable[[list[str]], str], package: Path
) -> None:
    machine.run("dpkg --install dist/*.deb")
    connect_by_hand(guide, machine, node)
    for route in ("metrics", "page/overview"):
        assert f'"{version_of(package)}"' in machine.run(f"curl --silent 127.0.0.1:9650/{route}")
    machine.run(guide.take("qlop token"))
    machine.run(guide.take("usermod"))
    if HAS_SYSTEMD:  # Otherwise the machine has only one user.
        machine.run("setpriv --reuid ani --regid ani --init-groups qlop status")

    machine.run(NEXT_VERSION)
    machine.run("rm -f /etc/systemd/system/*.wants/qlop.service")  # It runs, but is not enabled.
    assert "A copy of the journal" in machine.run(guide.take(BUILD).partition(BUILD)[2])
    assert 'version="99"' in machine.run("curl --silent http://127.0.0.1:9650/metrics")
    assert "mark web (100) as managed" in machine.run("qlop history")
    machine.run("qlop adopt mail")

    refusal = machine.run("dpkg --install old/*.deb")
    assert f"{JOURNAL} was written by a newer version of qlop" in refusal
    machine.run("test -s /var/backups/qlop-before-downgrade/journal.sqlite3")
    guests = node(["cat /etc/pve/*.conf"])
    machine.run(guide.take("qlop-before-upgrade"))
    assert "mark web (100) as managed" in machine.run("qlop history")
    configure = "/var/lib/dpkg/info/qlop.postinst configure"
    assert "A copy" not in machine.run(f"{configure} {version_of(package)}")
    machine.run(f"{configure} 0.1.0+20261225.211255+debian12")
    machine.run("test -s /var/backups/qlop-before-upgrade.1/journal.sqlite3")

    machine.run("mkdir /var/lib/qlop/dumps; touch /var/lib/qlop/dumps/1 /etc/qlop/dump-test.key")
    machine.run(guide.take("apt remove"))
    machine.run(f"test -s {JOURNAL}; test -s /etc/qlop/api-token; ! pgrep -f 'bin/[q]lop'")
    assert "  /var/lib/qlop/dumps\n" in machine.run(guide.take("apt purge"))
    left = machine.run("find /etc/qlop /var/lib/qlop /var/backups -type f").split()
    assert sorted(left) == [
        *(f"/etc/qlop/desired-state/{name}.yaml" for name in ("cluster", "mail", "web")),
        "/etc/qlop/dump-test.key",
        "/var/lib/qlop/dumps/1",
    ]
    assert machine.run("find /etc/systemd -name 'qlop*'") == ""
    assert node(["cat /etc/pve/*.conf"]) == guests


def connect_by_hand(guide: Guide, machine: Machine, node: Callable[[list[str]], str]) -> None:
    """Start the service without ``qlop setup``. Root has written its journal before."""
    secret = json.loads(node([guide.take("pveum user add")]).splitlines()[-1])["value"]
    assert node([guide.take("QlopSysModify")]) == ""
    machine.run(guide.take("editor").replace("editor", f"echo {secret} >"))
    by_hand = blocks.of_page("install-by-hand.md")
    settings = next(block.text for block in by_hand if "endpoints:" in block.text)
    settings = settings.replace("pve1.example.org", "pve1").replace(
        "pve2.example.org", "localhost"
    )
    machine.path("/etc/qlop/qlop.yaml").write_text(settings)
    machine.path("/etc/qlop/pve-root-ca.pem").write_text(node(["cat /etc/pve/pve-root-ca.pem"]))
    machine.run("qlop import --vmid 100 --vmid 105 --out /etc/qlop/desired-state")
    machine.run(guide.take("qlop validate"))
    if HAS_SYSTEMD:
        machine.run("install -d -o qlop -g qlop /var/lib/qlop")  # as after an earlier start
    machine.run("qlop adopt web")
    machine.run(guide.take("systemctl enable"))


@pytest.mark.guide("install-by-hand.md", "On other systems")
def test_qlop_is_installed_with_pip_from_the_wheel_and_from_git(
    guide: Guide, machine: Machine, node: Callable[[list[str]], str], package: Path
) -> None:
    shutil.copy(next(package.parent.glob("*.whl")), machine.path("/root/dist"))
    for folder in (ROOT / "requirements", ROOT / ".venv" / "wheels"):
        shutil.copytree(folder, machine.path(f"/root/{folder.name}"))
    assemble(ROOT / ".venv/python-packages", machine.path("/srv/python"), Path("/srv/python"))
    offline = (
        "PATH=$PATH:/srv/python/bin\n"
        "export PIP_NO_INDEX=1 PIP_FIND_LINKS='/root/wheels /root/wheels/build' PIP_COMPILE=0"
    )
    program = "/usr/local/bin/qlop"

    machine.run(f"{offline}\n{guide.take('venv')}")

    machine.run(f"/opt/qlop/bin/pip check; {program} setup --help")
    assert machine.run(f"{program} --version") == f"qlop {version_of(package)}\n"
    check_guest_is_created(machine, node, program, 10000)

    commit = commit_source(machine, "/srv/qlop")
    machine.run(f"{offline}\n{guide.take('git+').replace('URL', 'file:///srv/qlop')}")
    machine.run("rm -rf /srv/qlop")

    version = machine.run(f"{program} --version").split()[1]
    assert version.endswith(f".g{commit[:8]}")
    assert Version(version) > Version(version_of(package))
    assert f"qlop=={version}\n" in machine.run("/opt/qlop/bin/pip list --format freeze")
    check_guest_is_created(machine, node, program, 10001)


def commit_source(machine: Machine, directory: str) -> str:
    """Create a repository with the files that a build needs, and return its commit."""
    for name in ("qlop", "systemd", "prometheus"):
        caches = shutil.ignore_patterns("__pycache__")
        shutil.copytree(ROOT / name, machine.path(f"{directory}/{name}"), ignore=caches)
    for name in ("pyproject.toml", "hatch_build.py", "README.md", "LICENSE", ".gitignore"):
        shutil.copy(ROOT / name, machine.path(directory))
    return machine.run(
        f"cd {directory}; git init -q; git add .\n"
        "git -c user.name=Ani -c user.email=ani@example.org commit -qm qlop; git rev-parse HEAD"
    )
