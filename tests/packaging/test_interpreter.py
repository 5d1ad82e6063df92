"""The Python in the Debian package is complete, and uses the CAs and time zones of the system."""

import re
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.packaging.machine import Machine

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # builds and installs the package
    pytest.mark.timeout(900),
]
ROOT = Path(__file__).parents[2]
PYTHON = "/usr/lib/qlop/bin/python"
INSTALL = "dpkg --install dist/*.deb"
CONNECT = f"""{PYTHON} - <<'END'
import socket, ssl
context = ssl.create_default_context()
context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # for the CA of PVE
context.wrap_socket(socket.create_connection(("pve1", 8006)), server_hostname="pve1")
print(len(context.get_ca_certs()))
END"""
LOAD_ALL = f"""{PYTHON} - <<'END'
import importlib, pathlib, pkgutil, sys
for module in pkgutil.iter_modules(path for path in sys.path if path.endswith("lib-dynload")):
    importlib.import_module(module.name)
print(pathlib.Path("/proc/self/maps").read_text())
END"""
PACKAGE_ON_DEBIANS_PYTHON = f"""
mkdir -p old/DEBIAN old/usr/lib/qlop/lib/python3.11/site-packages/qlop
/usr/bin/python3 -m venv --without-pip old/usr/lib/qlop
printf 'Package: qlop\\nVersion: 1.6.0\\nArchitecture: all\\nMaintainer: test\\nDescription: old\\n' >old/DEBIAN/control
dpkg-deb --build old; dpkg --install old.deb; test {PYTHON} -ef /usr/bin/python3
"""


def test_ca_that_is_added_to_the_system_later_is_trusted(
    machine: Machine, node: Callable[[list[str]], str]
) -> None:
    machine.run(INSTALL)
    assert "CERTIFICATE_VERIFY_FAILED" in machine.run(CONNECT, code=1)

    machine.path("/srv/site.crt").write_text(node(["cat /etc/pve/pve-root-ca.pem"]))
    machine.run("update-ca-certificates --fresh --localcertsdir /srv --certsconf /dev/null")

    assert machine.run(CONNECT) == "1\n"


def test_time_zones_are_those_of_the_system(machine: Machine) -> None:
    machine.run(INSTALL)
    script = (
        "import datetime, zoneinfo; print(zoneinfo.TZPATH[0]);"
        " print(zoneinfo.ZoneInfo('Asia/Jakarta').utcoffset(datetime.datetime(2026, 1, 1)))"
    )

    folder, offset = machine.run(f'{PYTHON} -Sc "{script}"').split()  # without PyPI's tzdata

    assert offset == "7:00:00"
    machine.run(f"test {folder} -ef /usr/share/zoneinfo")


def test_modules_need_only_the_c_library_of_the_system(machine: Machine) -> None:
    machine.run(INSTALL)

    loaded = set(re.findall(r"/\S+\.so\S*", machine.run(LOAD_ALL)))

    assert "/usr/lib/qlop/python/lib/libssl.so.3" in loaded
    others = {Path(one).name.partition(".")[0] for one in loaded if "/qlop/" not in one}
    assert others <= {"ld-linux-x86-64", "libc", "libdl", "libm", "libpthread", "librt", "libutil"}


def test_packages_of_a_user_are_not_imported(machine: Machine) -> None:
    machine.run(INSTALL)

    assert machine.run(f"{PYTHON} -c 'import site; print(site.ENABLE_USER_SITE)'") == "False\n"


def test_package_names_no_directory_of_the_build(package: Path) -> None:
    files = subprocess.check_output(["dpkg-deb", "--fsys-tarfile", package])

    assert f"{ROOT}/.venv".encode() not in files
    assert re.findall(re.escape(tempfile.gettempdir()).encode() + rb"/tmp\.\w{10}/", files) == []
    assert b"_placehold_placehold" not in files


def test_upgrade_from_debians_python_leaves_nothing_of_it(machine: Machine) -> None:
    machine.run(PACKAGE_ON_DEBIANS_PYTHON)

    assert "warning" not in machine.run(INSTALL).rpartition("Preparing to unpack")[2]

    machine.run("qlop validate /usr/share/qlop/desired-state")
    assert machine.run("find /usr/lib/qlop -name 'python3.11' -o -lname '/usr/bin/*'") == ""
    assert machine.run("dpkg --verify qlop") == ""
    assert "python" not in machine.run("dpkg-query -W -f '${Depends}' qlop")


def test_accept_runs_without_debians_python(machine: Machine) -> None:
    machine.run(INSTALL)
    command = ["cp", "-r", "--parents", "accept", "scripts/accept", machine.path("/srv")]
    subprocess.run(command, cwd=ROOT, check=True)

    output = machine.run(
        "mount --bind /usr/bin/false /usr/bin/python3; /srv/scripts/accept --help"
    )

    assert "--backup-storage" in output
