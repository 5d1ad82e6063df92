"""List the libraries in the Debian package, with versions and licenses."""

import json
import re
import sys
from collections.abc import Iterator
from email import message_from_string
from pathlib import Path
from typing import NamedTuple

from packaging.licenses import InvalidLicenseExpression, canonicalize_license_expression
from packaging.utils import canonicalize_name

_HEADER = """\
# The libraries in the Debian package of qlop, with the licenses that they declare.
# The wheel contains only those from npm. requirements/ pins the others.
# Those from conda are the Python interpreter and its libraries, as conda-forge has built them.
# Code inside a library from PyPI, such as its own OpenSSL, is not listed: see its *.dist-info folder.
"""
_CLASSIFIER = "License :: OSI Approved :: "
_SPDX = {"MIT License": "MIT", "ISC License": "ISC", "Apache 2.0": "Apache-2.0"}
_VENDOR_ROW = re.compile(r"^\| (`[^|]+) \| (\S+) (\S+) \|[^|]+\|([^|]*)\|$", re.MULTILINE)


class Library(NamedTuple):
    """A row of the list. ``license`` is empty if it is unknown."""

    origin: str
    name: str
    version: str
    license: str


def listing(site: Path, interpreter: Path) -> str:
    """Return the list as text. Exit with an error if the license of a library is unknown."""
    vendor = site / "qlop/daemon/web/static/vendor"
    libraries = sorted([*_of_interpreter(interpreter), *_of_python(site), *_of_page(vendor)])
    if unknown := [f"{one.name} {one.version}" for one in libraries if not one.license]:
        sys.exit(
            f"package: no readable license in {', '.join(unknown)}. No package was written."
            " Use another version, or add its way of naming the license to deb/libraries.py."
        )
    return _HEADER + "".join("{:5} {:24} {:12} {}\n".format(*one) for one in libraries)


def _of_interpreter(interpreter: Path) -> Iterator[Library]:
    for file in interpreter.glob("share/licenses/*/index.json"):
        index = json.loads(file.read_bytes())
        yield Library("conda", index["name"], index["version"], _spdx(index.get("license", "")))


def _of_python(site: Path) -> Iterator[Library]:
    for folder in site.glob("*.dist-info"):
        name, _, version = folder.stem.rpartition("-")
        if name != "qlop":
            yield Library("PyPI", canonicalize_name(name), version, _license(folder))


def _license(folder: Path) -> str:
    """Return the license from the most exact place that names one."""
    metadata = message_from_string((folder / "METADATA").read_text("utf-8"))
    if found := _spdx(metadata.get("License-Expression") or metadata.get("License") or ""):
        return found
    classifiers = metadata.get_all("Classifier", [])
    names = [one.removeprefix(_CLASSIFIER) for one in classifiers if one.startswith(_CLASSIFIER)]
    if names:
        return "; ".join(_spdx(name) or name for name in names)
    # pyrage names its license only in the text.
    texts = [file.read_bytes() for file in folder.glob("licenses/**/*") if file.is_file()]
    return "MIT" if texts and all(one.startswith(b"The MIT License") for one in texts) else ""


def _spdx(text: str) -> str:
    try:
        return canonicalize_license_expression(_SPDX.get(text, text))
    except InvalidLicenseExpression:
        return ""


def _of_page(vendor: Path) -> Iterator[Library]:
    unlisted = {file.name for file in vendor.iterdir()} - {"README.md"}
    for files, name, version, declared in _VENDOR_ROW.findall((vendor / "README.md").read_text()):
        text = vendor / f"{name}.LICENSE"
        unlisted -= {*re.findall(r"`([^`]+)`", files), text.name}
        yield Library("npm", name, version, _spdx(declared.strip()) if text.exists() else "")
    if unlisted:
        sys.exit(
            f"package: no license for {', '.join(sorted(unlisted))}. No package was written."
            " Add a row to qlop/daemon/web/static/vendor/README.md."
        )


if __name__ == "__main__":
    sys.stdout.write(listing(Path(sys.argv[1]), Path(sys.argv[2])))
