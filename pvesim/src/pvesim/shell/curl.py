"""Simulate ``curl`` in a guest: a request to one of its own services, or to another guest."""

import re
from itertools import pairwise

from pvesim.firewall import incoming
from pvesim.guests import applications, start_pages
from pvesim.shell.session import Session, Streams

_REFUSED, _ERROR_STATUS, _TOO_LATE = 7, 22, 28
"""Exit statuses of ``curl``."""

_OTHER_ADDRESS = re.compile(r"(?!127\.0\.0\.)\d+(?:\.\d+){3}")
_OUTPUT = re.compile(r"--output|-[a-zA-Z]*o")


def curl(session: Session, words: list[str], streams: Streams) -> int:
    """Send a request, and return the exit status. All names mean the guest itself."""
    values = dict(pairwise(words))
    host, port, path = _destination(words, values.get("--connect-to", ""))
    limit = float(values.get("--max-time") or values.get("-m") or "inf")
    world, guest = session.world, session.guest
    target = (
        applications.reached_from(world, guest, host) if _OTHER_ADDRESS.fullmatch(host) else guest
    )
    page = start_pages.at(start_pages.pages(world, target, port), path) if target else None
    served = page.served if page is not None else None
    own = next((ip for _, ip, _ in applications.addresses(guest) if ip), "")
    if (
        own
        and target
        and target is not guest
        and not incoming.connect(world, target, own, host, port)
    ):
        served = applications.Served(status=None, connects=False)
    status = served.status if served is not None and served.delay_s <= limit else None
    flags = "".join(word for word in words if word.startswith("-") and not word.startswith("--"))
    exit_status = 0
    if served is None or target is None:
        exit_status = _REFUSED
        streams.complain(
            f"curl: (7) Failed to connect to {host} port {port} after 0 ms: Couldn't connect to server"
        )
    elif status is None:
        exit_status = _TOO_LATE
        session.seconds += limit
        streams.complain(
            f"curl: (28) Operation timed out after {1000 * limit:.0f} milliseconds with 0 bytes received"
        )
    else:
        session.seconds += served.delay_s
        if status >= 400 and ("f" in flags or "--fail" in words):
            exit_status = _ERROR_STATUS
            streams.complain(f"curl: (22) The requested URL returned error: {status}")
        elif status == 200 and page is not None and _prints_page(words):
            streams.write(page.text.encode().decode("latin-1"))
    headers = page.headers if page is not None and status is not None else ""
    _write_out(
        words, streams, status, headers, has_connected=served is not None and served.connects
    )
    return exit_status


def _prints_page(words: list[str]) -> bool:
    outputs = [value for option, value in pairwise(words) if _OUTPUT.fullmatch(option)]
    return outputs in ([], ["-"])


def _write_out(
    words: list[str], streams: Streams, status: int | None, headers: str, *, has_connected: bool
) -> None:
    """Write the report of ``--write-out``. It comes after the page, and after an error."""
    report = next((word for word in words if "%{" in word), "").replace("\\n", "\n")
    report = report.replace("%{http_code}", f"{status or 0:03}")
    report = report.replace("%{time_connect}", "0.001000" if has_connected else "0.000000")
    values = {name.lower(): value for name, value in re.findall(r"(.+?): (.*)\r\n", headers)}
    report = re.sub(r"%header\{(.+?)\}", lambda found: values.get(found[1].lower(), ""), report)
    output, _, errors = report.partition("%{stderr}")
    streams.write(output)
    streams.err.extend(errors.encode("latin-1"))


def _destination(words: list[str], connect_to: str) -> tuple[str, int, str]:
    url = next(word for word in words if "://" in word or word.startswith(("localhost", "127.")))
    scheme, _, rest = url.rpartition("://")
    host, _, port = (connect_to.split(":", 2)[-1] or rest.partition("/")[0]).partition(":")
    return host, int(port or (443 if scheme == "https" else 80)), "/" + rest.partition("/")[2]
