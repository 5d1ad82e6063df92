"""Read the output of ``calls.templates.REPORT``."""

import json
import re

from qlop.model.features.templates import TEST_KEY, BootReport

_ERRORS_MAX, _ERROR_CHARS = 3, 300
_PACKAGE_MODULES = re.compile(r"\('(scripts.vendor|package.update.upgrade.install)'")
_USER_MODULE = re.compile(r"\('scripts.user'")
"""The names of modules have hyphens or underscores, as in the settings of the image."""


def parse_boot_report(output: str) -> BootReport:
    """Return the report of a VM. Parts that are missing or invalid are empty."""
    state, _, log = output.partition("\n== log\n")
    parts = re.split(r"^== (\w+)$", state, flags=re.MULTILINE)
    found = {name: text.strip() for name, text in zip(parts[1::2], parts[2::2], strict=True)}
    errors = _errors(found.get("result", ""))
    size = re.search(r"\n\S+ +([0-9]{1,15}) ", found.get("root", ""))
    return BootReport(
        is_finished=errors is not None,
        errors=tuple(dict.fromkeys(_line(_explained(one, log)) for one in errors or ())),
        is_cleaned=bool(found.get("cleaned")),
        machine_id=found.get("machine", ""),
        host_key=" ".join(found.get("host", "").split()[:2]),
        has_test_key=TEST_KEY.split()[1] in found.get("keys", ""),
        addresses=tuple(re.findall(r" inet6? (\S+)", found.get("addresses", ""))),
        root_bytes=int(size[1]) * 1024 if size else 0,
    )


def _errors(text: str) -> list[str] | None:
    try:
        errors = json.loads(text)["v1"]["errors"]
    except ValueError, LookupError, TypeError, RecursionError:
        return None
    return [str(one) for one in errors[:_ERRORS_MAX]] if isinstance(errors, list) else None


def _explained(error: str, log: str) -> str:
    """Return the cause of an error. For a script, cloud-init names only the file."""
    if _PACKAGE_MODULES.match(error):
        causes = re.findall(r"^(?:E|Error): (.+)", log, re.MULTILINE)
        return f"packages: {causes[0] if causes else error}"
    if _USER_MODULE.match(error):
        last = re.search(r"^(.+)\n.*Failed to run module scripts.user", log, re.MULTILINE)
        return "a command of userData ended with an error" + (
            f' (last line of the log: "{last[1]}")' if last else ""
        )
    return error


def _line(text: str) -> str:
    return " ".join("".join(c if c.isprintable() else " " for c in text).split())[:_ERROR_CHARS]
