"""Run nginx with ModSecurity, test it regularly, and report its findings.

The audit log of ModSecurity quotes requests, which contain patient data. So it is a pipe to this
program, and never a file.
"""

import contextlib
import http.client
import json
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from ipaddress import ip_address
from pathlib import Path
from typing import Any, NamedTuple

from qlop.guest_programs import report

NGINX = ("/usr/sbin/nginx", "-e", "stderr")
CONFIG = Path("/etc/qlop-guest/waf.conf")
SERVICES = Path("/etc/qlop-guest/waf")
HAPROXY = Path("/etc/haproxy/haproxy.cfg")
PERIOD_S = 5.0
RELOAD_S = 30.0

GROUPS_MAX = 40
"""Different findings in one period. A flood is only counted, so that it can't fill the SIEM."""

CAUSES_MAX = 200
"""Causes that are kept for ``qlop waf``: those that were seen last."""

_TEST = "/.qlop-waf-test?a=%3Cscript%3Ealert(1)%3C/script%3E&b=1'+or+'1'='1&c=../../etc/passwd"
_LOCAL = "127.0.0.1"
_SCORE_RULE = 949110
"""This rule of the Core Rule Set refuses a request after others have matched."""
_FIRST_CRS_RULE = 900000
_METHODS = ("GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
_HEADER = re.compile(r"^# service (\S+) ([0-9.]+):([0-9]+) (\w+) (\w+)$", re.MULTILINE)
_FOLDER = re.compile(r"/(?:[A-Za-z_.-]{1,30}(?=[/?]|$))?")
_FIELD = re.compile(r" found within ARGS:([A-Za-z_.-]{1,40}): ")


class Service(NamedTuple):
    """A service behind the firewall. nginx answers the test with the ``version`` of its file."""

    name: str
    address: str
    port: str
    mode: str
    version: str


class Finding(NamedTuple):
    """A request that the rules refuse. No field has text that the client has chosen."""

    address: str
    is_blocked: bool
    client: str = ""
    method: str = ""
    rules: tuple[int, ...] = ()


def parse(record: bytes) -> tuple[Finding, set[tuple[int, str, str]]] | None:
    """Return the finding in a record of the audit log, None if the request is acceptable.

    The second value has each rule with the first part of the path, and the name of the field.
    """
    found = json.loads(record.decode("latin-1"), strict=False)["transaction"]
    request, details = found["request"], [one["details"] for one in found.get("messages", ())]
    rules = {int(one["ruleId"]) for one in details} - {0}
    if not any(rule == _SCORE_RULE or rule < _FIRST_CRS_RULE for rule in rules):
        return None
    rules.discard(_SCORE_RULE)
    folder = _FOLDER.match(request["uri"])
    causes = {
        (int(one["ruleId"]), folder[0] if folder else "/", _field(one["data"]))
        for one in details
        if int(one["ruleId"]) in rules
    }
    finding = Finding(
        address=found["host_ip"],
        is_blocked=found["producer"]["secrules_engine"] == "Enabled",
        client=str(ip_address(found["client_ip"])),
        method=request["method"] if request["method"] in _METHODS else "OTHER",
        rules=tuple(sorted(rules)[:20]),
    )
    return finding, causes


def _field(data: str) -> str:
    found = _FIELD.search(data)
    return found[1] if found else ""


class Collector:
    """Counts findings. ``read`` never waits for a disk, because nginx waits for it."""

    def __init__(self, causes: Iterable[dict[str, Any]] = ()) -> None:
        self._lock = threading.Lock()
        self._findings = Counter[Finding]()
        self._causes = {(c["address"], c["rule"], c["path"], c["field"]): c for c in causes}
        self.tested = threading.Event()
        """The audit log has a record of the test."""

    def read(self, records: Iterable[bytes]) -> None:
        """Count the findings in an audit log, until it ends."""
        for record in records:
            try:
                found = parse(record)
            except (ValueError, LookupError, TypeError, OverflowError, RecursionError):
                found = Finding(address="", is_blocked=False), set()
            if found and found[0].client == _LOCAL and _TEST.encode() in record:
                self.tested.set()
            elif found:
                with self._lock:
                    self._add(*found)

    def take(self) -> tuple[Counter[Finding], list[dict[str, Any]]]:
        """Return the findings since the last call, and all causes."""
        with self._lock:
            findings, self._findings = self._findings, Counter()
            return findings, [*self._causes.values()]

    def _add(self, finding: Finding, causes: Iterable[tuple[int, str, str]]) -> None:
        if finding not in self._findings and len(self._findings) >= GROUPS_MAX:
            finding = Finding(finding.address, finding.is_blocked)
        self._findings[finding] += 1
        for cause in causes:
            key = (finding.address, *cause)
            count = self._causes.pop(key, {"count": 0})["count"] + 1
            names = ("address", "rule", "path", "field", "count", "at")
            self._causes[key] = dict(zip(names, (*key, count, int(time.time())), strict=True))
        while len(self._causes) > CAUSES_MAX:
            del self._causes[next(iter(self._causes))]


def main(arguments: list[str]) -> str:
    """Run a command. Return its error, or an empty text."""
    match arguments:
        case ["run"]:
            return _serve()
        case ["check", path]:
            return _check(path)
        case ["apply"]:
            return _reload()
        case ["await-start"]:
            return report.await_start("waf", PERIOD_S)
        case _:
            return "usage: waf.py run | check FILE | apply | await-start"


def _serve() -> str:
    """Run until nginx ends. If this program fails, nginx is stopped too."""
    saved = report.Report("waf")
    collector = Collector(saved.previous.get("causes", ()))
    nginx = subprocess.Popen([*NGINX, "-c", CONFIG], stdout=subprocess.PIPE)  # noqa: S603
    for number in (signal.SIGHUP, signal.SIGTERM):
        signal.signal(number, lambda received, _: nginx.send_signal(received))
    reader = threading.Thread(target=collector.read, args=(nginx.stdout,), daemon=True)
    reader.start()
    try:
        error = "nginx is starting"
        while nginx.poll() is None and reader.is_alive():
            reader.join(1.0 if error else PERIOD_S)
            error = next(filter(None, (_test_with_log(one, collector) for one in _services())), "")
            _save(saved, collector, error)
    finally:
        nginx.terminate()
    _save(saved, collector, "nginx has ended")
    return "nginx has ended" if nginx.wait() else ""


def _save(saved: report.Report, collector: Collector, error: str) -> None:
    findings, causes = collector.take()
    services = {one.address: one for one in _services()}
    for finding, count in findings.items():
        facts = finding._asdict()
        service = services.get(facts.pop("address"))
        saved.add_event(
            "waf-finding", service=service.name if service else "", count=count, **facts
        )
    saved.save(
        error,
        modes={one.name: one.mode for one in services.values() if _is_used(one)},
        causes=[
            c | {"service": services[c["address"]].name}
            for c in causes
            if c["address"] in services
        ],
    )


def _services() -> Iterator[Service]:
    for path in sorted(SERVICES.glob("[!.]*.conf")):
        with contextlib.suppress(OSError):
            if found := _HEADER.search(path.read_text(encoding="latin-1")):
                yield Service(*found.groups())


def _is_used(service: Service) -> bool:
    """Return whether HAProxy sends requests here. The write of its file may be held, or fail."""
    try:
        return f" {service.address}:{service.port}".encode() in HAPROXY.read_bytes()
    except OSError:
        return False


def _test_with_log(service: Service, collector: Collector) -> str:
    collector.tested.clear()
    error = _test(service)
    if not error and not collector.tested.wait(PERIOD_S):
        return f"a test attack on {service.name} was not detected"
    return error


def _test(service: Service) -> str:
    """Send an attack that nginx answers itself. Return what is wrong with the answer."""
    connection = http.client.HTTPConnection(service.address, int(service.port), timeout=PERIOD_S)
    try:
        with contextlib.closing(connection):
            connection.request("GET", _TEST)
            answer = connection.getresponse()
    except (OSError, http.client.HTTPException) as error:
        return f"nginx does not answer, so {service.name} is unavailable: {error}"
    if answer.getheader("Qlop-Version") != service.version:
        return f"nginx has not loaded the new settings of {service.name}"
    if service.mode == "block" and answer.status != http.HTTPStatus.FORBIDDEN:
        return f"a test attack on {service.name} was not blocked"
    return ""


def _check(path: str) -> str:
    """Let nginx check the new file of one service."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as config:
        config.write(CONFIG.read_text(encoding="utf-8").replace(f"{SERVICES}/*.conf", path))
        config.flush()
        return _error_of(*NGINX, "-qt", "-c", config.name)


def _reload() -> str:
    """Reload a running nginx, and wait for the result: a signal has no answer."""
    if _error_of("systemctl", "is-active", "qlop-waf"):
        return ""
    error = _error_of("systemctl", "reload", "qlop-waf")
    deadline = time.monotonic() + RELOAD_S
    while not error and (wrong := next(filter(None, map(_test, _services())), "")):
        error = wrong if time.monotonic() > deadline else ""
        time.sleep(0.2)
    return error


def _error_of(*command: str) -> str:
    done = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
    return (done.stderr or f"{command[0]} has failed") if done.returncode else ""


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) or None)
