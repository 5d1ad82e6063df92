"""Write the scripts that run k6 in a VM, and read their output. Pure."""

import base64
import json
from dataclasses import replace

from pydantic import BaseModel, ValidationError

from qlop.model.features.load_tests import OVERTIME, Figures, LoadTested, Measurement
from qlop.model.features.restore_tests import TestResult
from qlop.ports import CommandResult

SILENCE_MAX_S = 20
"""k6 stops after so many seconds without contact with qlop."""

ERRORS_MAX = "rate<0.01"
THRESHOLD_MISSED = 99
"""The exit code of k6. Other codes except 0 mean that the test itself is broken."""

MESSAGE_CHARS = 400

_FOLDER = "/run/qlop-load-test"

_SHELL = f"""\
command -v k6 >/dev/null || {{ echo "k6 is not installed" >&2; exit 127; }}
umask 077
for old in {_FOLDER}/*/; do [ ! -d "$old" ] || touch "$old/stop"; done
mkdir -p "$1" && cd "$1" || exit
trap 'rm -rf "$PWD"' EXIT
for file in main.js script.js; do read -r text; echo "$text" | base64 -d >"$file" || exit; done
[ -z "$2" ] || ip address replace "$2" dev "$(ls /sys/class/net | grep -v '^lo$' | head -n 1)"
left=$3 patience=$4 silent=0
shift 4
mkfifo pipe
tail -n 1 <pipe >&2 &
env -i PATH="$PATH" HOME="$PWD" K6_AUTO_EXTENSION_RESOLUTION=false K6_BINARY_PROVISIONING=false \\
  k6 run "$@" main.js >/dev/null 2>pipe &
k6=$!
while sleep 1; kill -0 $k6 2>/dev/null; do
  left=$((left - 1)) silent=$((silent + 1))
  ! rm wanted 2>/dev/null || silent=0
  if [ -e stop ] || [ $left -le 0 ] || [ $silent -ge $patience ]; then kill -KILL $k6; break; fi
done
wait $k6 2>/dev/null
status=$?
wait
cat result.json 2>/dev/null
exit $status
"""

_DEFAULT_SCRIPT = """\
import http from "k6/http";
import { sleep } from "k6";
export default function () {
  http.get(__ENV.BASE_URL + PATH, { timeout: "10s", redirects: 0 });
  sleep(0.5);
}
"""

_MAIN = """\
import * as script from "./script.js";
export * from "./script.js";
import { Counter } from "k6/metrics";
const exceptions = new Counter("script_exceptions");
export default async function (data) {
  try {
    await script.default(data);
  } catch (error) {
    exceptions.add(1); // k6 itself only logs them.
    throw error;
  }
}
const own = script.options || {};
const thresholds = { script_exceptions: ["count==0"], ...own.thresholds };
for (const [metric, rules] of Object.entries(given.thresholds)) {
  thresholds[metric] = [...(thresholds[metric] || []), ...rules];
}
if (!thresholds.http_req_failed) thresholds.http_req_failed = [given.errors];
export const options = { ...own, thresholds, hosts: { ...own.hosts, ...given.hosts } };
export function handleSummary({ metrics }) {
  const value = (metric, name) => metrics[metric]?.values[name] ?? 0;
  const missed = Object.entries(metrics).flatMap(([metric, found]) =>
    Object.entries(found.thresholds || {}).filter(([, rule]) => !rule.ok).map(([rule]) => {
      const measured = found.values[rule.split(/[ <>=!]/)[0]];
      return `${metric} ${rule}` + (measured === undefined ? "" : ` (measured: ${+measured.toFixed(3)})`);
    }));
  const figures = {
    requests: value("http_reqs", "count"),
    failed: value("http_req_failed", "passes"),
    requests_per_s: value("http_reqs", "rate"),
    latency_ms: value("http_req_waiting", "avg"),
    response_ms: value("http_req_duration", "avg"),
    response_p95_ms: value("http_req_duration", "p(95)"),
  };
  return { "result.json": JSON.stringify({ missed: missed.sort(), figures }) };
}
"""


class _Summary(BaseModel, allow_inf_nan=False, defer_build=True):
    missed: list[str]
    figures: Figures


def start(measurement: Measurement, silence_max_s: int = SILENCE_MAX_S) -> tuple[str, ...]:
    """Return the command that runs k6 to its end, and stops earlier runs. It reads ``files``."""
    test = measurement.test
    port = "" if (test.scheme, test.port) in {("http", 80), ("https", 443)} else f":{test.port}"
    return (
        *("/bin/sh", "-c", _SHELL, "sh", _folder(measurement), measurement.gateway),
        *(f"{(test.duration + OVERTIME).total_seconds():.0f}", str(silence_max_s)),
        *("--no-usage-report", "--address=", "--quiet", "--log-format=json"),
        "--summary-trend-stats=avg,min,med,max,p(90),p(95),p(99)",
        f"--vus={test.users}",
        f"--duration={test.duration.total_seconds():.0f}s",
        f"--env=BASE_URL={test.scheme}://{test.host or measurement.address}{port}",
    )


def files(measurement: Measurement) -> str:
    """Return the input of ``start``: the main script, and the script of the manifest."""
    test = measurement.test
    thresholds: dict[str, list[object]] = {
        name: [*rules] for name, rules in test.thresholds.items()
    }
    if test.in_production:
        abort = {"threshold": ERRORS_MAX, "abortOnFail": True}
        thresholds.setdefault("http_req_failed", []).append(abort)
    hosts = {test.host: measurement.address} if test.host else {}
    given = json.dumps({"thresholds": thresholds, "hosts": hosts, "errors": ERRORS_MAX})
    texts = (
        f"const given = {given};\n{_MAIN}",
        test.script or _DEFAULT_SCRIPT.replace("PATH", json.dumps(test.path)),
    )
    return "".join(f"{base64.b64encode(text.encode()).decode()}\n" for text in texts)


def keep_running(measurement: Measurement) -> tuple[str, ...]:
    """Return the command that lets k6 run for another ``SILENCE_MAX_S``."""
    return "touch", f"{_folder(measurement)}/wanted"


def stop(measurement: Measurement) -> tuple[str, ...]:
    """Return the command that stops k6 within a second."""
    return "touch", f"{_folder(measurement)}/stop"


def _folder(measurement: Measurement) -> str:
    return f"{_FOLDER}/{measurement.record.at:%Y%m%d%H%M%S%f}"


def judged(measurement: Measurement, ended: CommandResult) -> LoadTested:
    """Return the result of a measurement from the output of ``start``."""
    broken = replace(measurement.record, result=TestResult.NOT_VERIFIED)
    try:
        summary = _Summary.model_validate_json(ended.output)
    except ValidationError:
        summary = None
    if summary is None or ended.status not in {0, THRESHOLD_MISSED}:
        text = f"exit code {ended.status} in guest {measurement.runner[1]}: {_last_error(ended)}"
        return replace(broken, message=_one_line(text))
    if not summary.figures.requests:
        return replace(
            broken, message=_one_line(f"k6 completed no HTTP request: {_last_error(ended)}")
        )
    if ended.status == 0:
        return replace(measurement.record, result=TestResult.PASSED, figures=summary.figures)
    message = _one_line(f"missed {', '.join(summary.missed) or _last_error(ended)}")
    return replace(
        measurement.record, result=TestResult.FAILED, message=message, figures=summary.figures
    )


def _last_error(ended: CommandResult) -> str:
    try:
        return str(json.loads(ended.errors)["msg"])
    except ValueError, KeyError, TypeError, RecursionError:
        return ended.errors or "no message"


def _one_line(text: str) -> str:
    return "".join(filter(str.isprintable, " ".join(text.split())))[:MESSAGE_CHARS]
