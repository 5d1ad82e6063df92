"""Read the output of ``template_scripts.REPORT``."""

import json
import re

from qlop.model.guest.template_boot import TEST_KEY, BootReport

_ERRORS_MAX, _ERROR_CHARS = 3, 300


def parse_boot_report(output: str) -> BootReport:
    """Return the report of a VM. Parts that are missing or invalid are empty."""
    parts = re.split(r"^== (\w+)$", output, flags=re.MULTILINE)
    found = {name: text.strip() for name, text in zip(parts[1::2], parts[2::2], strict=True)}
    errors = _errors(found.get("result", ""))
    size = re.search(r"\n\S+ +([0-9]{1,15}) ", found.get("root", ""))
    return BootReport(
        is_finished=errors is not None,
        errors=(*_lines(found.get("log", "").splitlines()), *errors) if errors else (),
        is_cleaned=bool(found.get("cleaned")),
        machine_id=found.get("machine", ""),
        host_key=" ".join(found.get("host", "").split()[:2]),
        has_test_key=TEST_KEY.split()[1] in found.get("keys", ""),
        addresses=tuple(re.findall(r" inet6? (\S+)", found.get("addresses", ""))),
        root_bytes=int(size[1]) * 1024 if size else 0,
    )


def _errors(text: str) -> tuple[str, ...] | None:
    try:
        return _lines(json.loads(text)["v1"]["errors"])
    except (ValueError, LookupError, TypeError, RecursionError):
        return None


def _lines(errors: list[object] | list[str]) -> tuple[str, ...]:
    words = (
        "".join(c if c.isprintable() else " " for c in str(one)).split()
        for one in errors[:_ERRORS_MAX]
    )
    return tuple(" ".join(line)[:_ERROR_CHARS] for line in words)
