"""Make a Python interpreter from the packages that ``scripts/install-program python`` has unpacked.

Usage: ``interpreter.py PACKAGES TARGET [PREFIX]``. ``PREFIX`` is the path that ``TARGET`` will have
when the interpreter runs. This file also runs with the Python of Debian 12.

Debian lacks this Python, and compiling it in each build would be slow. It uses the CAs and the time
zones of the system.
"""

import json
import re
import shutil
import sys
from pathlib import Path

_WANTED = re.compile(r"bin/python(3|3\.\d\d)?|lib/lib[^/]+\.so\.[\d.]+|lib/python3\.\d\d/.+")
_UNWANTED = re.compile(
    r"/(__pycache__|config-3[^/]+|curses|idlelib|site-packages|test|tkinter|turtledemo)/"
    r"|/lib-dynload/(_ctypes_test|_curses|_test|_tkinter|_uuid|_?xx|readline)"
    r"|/turtle\.py$|\.orig$"
)
_OF_SYSTEM = {
    "ssl/cert.pem": "/etc/ssl/certs/ca-certificates.crt",
    "ssl/certs": "/etc/ssl/certs",
    "share/zoneinfo": "/usr/share/zoneinfo",
}


def assemble(packages: Path, target: Path, prefix: Path) -> None:
    """Write an interpreter that uses the CAs and the time zones of the system."""
    for package in sorted(packages.iterdir()):
        for entry in json.loads((package / "info/paths.json").read_bytes())["paths"]:
            if _WANTED.fullmatch(entry["_path"]) and not _UNWANTED.search(entry["_path"]):
                _copy(package / entry["_path"], target / entry["_path"], entry, prefix)
        _copy_license(package / "info", target / "share/licenses" / package.name)
    for name, of_system in _OF_SYSTEM.items():
        (target / name).parent.mkdir(exist_ok=True)
        (target / name).symlink_to(of_system)


def _copy(source: Path, target: Path, entry: dict[str, str], prefix: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_symlink():
        target.symlink_to(source.readlink())
        return
    content = source.read_bytes()
    if placeholder := entry.get("prefix_placeholder", "").encode():
        if entry["file_mode"] == "binary":
            content = _replace_in_binary(content, placeholder, bytes(prefix))
        else:
            content = content.replace(placeholder, bytes(prefix))
    target.write_bytes(content)
    target.chmod(0o755 if target.parent.name == "bin" else 0o644)


def _replace_in_binary(content: bytes, placeholder: bytes, prefix: bytes) -> bytes:
    """Replace the path in each string of C, and keep the position of everything else."""
    if len(prefix) > len(placeholder):
        sys.exit(f"The path {prefix.decode()} is too long for Python. Use a shorter directory.")

    def padded(string: re.Match[bytes]) -> bytes:
        return string[0].replace(placeholder, prefix).ljust(len(string[0]), b"\0")

    return re.sub(re.escape(placeholder) + rb"[^\0]*", padded, content)


def _copy_license(info: Path, target: Path) -> None:
    """Copy the texts of the license, and the file with its name and the version."""
    target.mkdir(parents=True)
    for file in [info / "index.json", *info.glob("licenses/**/*")]:
        if file.is_file():
            shutil.copyfile(file, target / file.name)


if __name__ == "__main__":
    assemble(Path(sys.argv[1]), Path(sys.argv[2]), Path(sys.argv[2:][-1]).absolute())
