"""A pipeline on another machine plans, waits and reads with a token that can only read."""

import contextlib
import json
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

from qlop.cli.client import remote_daemon
from qlop.cli.setup import self_signed
from qlop.daemon.web import queries
from qlop.daemon.wiring import features
from tests.e2e import served
from tests.e2e.runner import MAIN, NOTES, Runner, prepared
from tests.e2e.served import service
from tests.warm_start import programs

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(240)]  # starts processes

CHECK = ("plan", "--strict", "--markdown", "--revision")
FAILS = "**This check fails:** "
MORE_MEMORY = {"db.yaml": service("db", memory="768MiB")}


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with prepared(tmp_path_factory.mktemp("runner")) as runner, runner.daemon() as daemon:
        yield runner, daemon


@pytest.fixture
def runner(running):
    return running[0]


def started(runner: Runner, *arguments: str, **variables: str) -> subprocess.Popen[str]:
    """Start a command in a process of its own, outside any clone."""
    return subprocess.Popen(
        [programs.python(), "-m", "qlop", *arguments],
        env=served.clean_environment({**runner.variables, **variables}),
        cwd=runner.site.home,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


@pytest.mark.parametrize("ref", ["refs/pull/7/head", "refs/merge-requests/7/head"])
def test_request_is_planned_by_its_ref_and_by_its_commit(runner, ref):
    commit = runner.propose(MORE_MEMORY, ref)

    for revision in (commit, ref):
        done = runner.qlop(*CHECK, revision)
        assert (done.returncode, "memory" in done.stdout) == (2, True), done
        assert done.stdout.startswith(f"### Predicted impact of commit {commit[:7]}")
        assert "--fresh" not in done.stderr


@pytest.mark.parametrize(
    ("manifest", "flags", "code", "first_line"),
    [
        pytest.param(
            None, (), 3, f"{FAILS}Guests of these services are removed: db", id="removal"
        ),
        pytest.param(None, ("--fail-on-removal",), 3, f"{FAILS}Guests of", id="older-script"),
        pytest.param(None, ("--no-fail-on-removal",), 2, "### Predicted", id="removal-on-purpose"),
        pytest.param(service("db", memory="much"), (), 1, f"{FAILS}the manifests have", id="typo"),
        pytest.param(
            service("db", pool="nope"), ("--no-fail-on-removal",), 3, FAILS, id="refused"
        ),
        pytest.param(service("db", snapshots="{schedule: daily}"), (), 2, "###", id="snapshots"),
        pytest.param(
            service("db", changes="{impact: {downtime: do}}"), (), 2, "###", id="no-action"
        ),
    ],
)
def test_check_says_first_why_it_fails(runner, manifest, flags, code, first_line):
    done = runner.qlop(*CHECK, runner.propose({"db.yaml": manifest}), *flags)

    assert (done.returncode, done.stdout.startswith(first_line)) == (code, True), done


@pytest.mark.parametrize("manifest", [None, service("db", pool="nope"), service("db", memory="a")])
def test_comment_without_strict_speaks_of_no_check(runner, manifest):
    done = runner.qlop("plan", "--markdown", "--revision", runner.propose({"db.yaml": manifest}))

    assert (done.returncode != 3, done.stdout[:3]) == (True, "###"), done


def test_removal_is_checked_without_strict_too(runner):
    commit = runner.propose({"db.yaml": None})

    assert runner.qlop("plan", "--revision", commit, "--fail-on-removal").returncode == 3


def test_refused_change_on_main_fails_no_other_request(runner):
    merged = runner.clone.push({"db.yaml": service("db", pool="nope")})
    try:
        assert runner.site.qlop("report", merged).returncode == 3
        other = runner.propose({"all.yaml": served.PREAMBLE + service("app", memory="768MiB")})

        assert runner.qlop(*CHECK, other).returncode == 2
        assert runner.qlop(*CHECK, merged).returncode == 3, "nothing to compare with"
    finally:
        runner.site.qlop("report", runner.clone.push({**MAIN}))


@pytest.mark.parametrize("revision", ["no-such-branch", "--help-me", "a:b"])
def test_unknown_revision_fails(runner, revision):
    done = runner.qlop("plan", f"--revision={revision}")

    assert (done.returncode, revision in done.stdout) == (1, True), done


def test_status_and_guests_need_no_settings_and_use_no_proxy(runner, tmp_path):
    token = tmp_path / "token"
    token.write_text(f"{Path(runner.variables['QLOP_TOKEN_FILE']).read_text()}\r\n")
    closed = f"http://127.0.0.1:{served.free_port()}"
    url, ca_file = runner.variables["QLOP_URL"], runner.variables["QLOP_CA_FILE"]
    flags = ("--url", f"{url}/", "--token-file", str(token), "--ca-file", ca_file)

    status = served.run({"https_proxy": closed, "no_proxy": ""}, "status", "--json", *flags)
    guests = runner.qlop("guests", "db", QLOP_CONFIG=runner.site.environment["QLOP_CONFIG"])

    assert json.loads(status.stdout)["commit"]["id"] == runner.clone.git("rev-parse", "main")
    assert (guests.returncode, "10011" in guests.stdout) == (0, True)


def test_local_daemon_never_answers_instead(runner):
    local = {**runner.site.environment, "QLOP_URL": f"https://127.0.0.1:{served.free_port()}"}

    with started(runner, "status", **local) as status:
        shown = status.communicate()[0]

    assert (status.returncode, "does not answer" in shown) == (1, True), shown


def test_variables_of_a_runner_are_no_misspelt_settings(runner):
    done = runner.site.qlop("validate", str(runner.clone.directory), "--live", **runner.variables)

    assert (done.returncode, "is not a setting" in done.stderr) == (0, False), done


@pytest.mark.parametrize(
    ("line", "variables", "shown"),
    [
        ("plan", {}, "name a commit with --revision"),
        ("plan . --revision main", {}, "DIRECTORY can't be used"),
        ("plan --revision main --out plan.json", {}, "--out can't be used"),
        ("plan --revision main --fresh", {}, "--fresh can't be used"),
        ("status --fresh", {}, "--fresh can't be used"),
        ("guests --fresh", {}, "--fresh can't be used"),
        ("status --config /dev/null", {}, "--config can't be used"),
        ("report HEAD --set socket=a", {}, "--set can't be used"),
        ("status", {"QLOP_URL": ""}, "needs both"),
        ("status", {"QLOP_TOKEN_FILE": ""}, "needs both"),
    ],
)
def test_options_of_a_local_command_are_refused(runner, line, variables, shown):
    done = runner.qlop(*line.split(), **variables)

    assert (done.returncode, shown in done.stderr) == (64, True), done


def test_wrong_access_ends_a_wait_at_once_and_says_what_to_do(runner, tmp_path):
    token = Path(runner.variables["QLOP_TOKEN_FILE"]).read_text()
    files = {
        "other.pem": self_signed.make(["qlop.test"], datetime.now(UTC))[0],
        "wrong": "0" * 48,
        "empty": "\n",
        "operate": runner.site.qlop("token", "ani", "--operate").stdout,
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    mistakes = [
        ("QLOP_CA_FILE", tmp_path / "other.pem", "--ca-file"),
        ("QLOP_CA_FILE", "", "--ca-file"),
        ("QLOP_CA_FILE", tmp_path / "empty", "can't be read as a certificate"),
        ("QLOP_TOKEN_FILE", tmp_path / "wrong", "refuses the token"),
        ("QLOP_TOKEN_FILE", tmp_path / "empty", "must contain the token"),
        ("QLOP_TOKEN_FILE", tmp_path / "operate", "a token that can only read"),
        ("QLOP_TOKEN_FILE", token, "the type File"),
        ("QLOP_URL", f"https://127.0.0.1:{served.free_port()}", "Connection refused"),
        ("QLOP_URL", f"https://127.0.0.1:{runner.port}/qlop", "No daemon of qlop answers"),
        ("QLOP_URL", f"http://127.0.0.1:{runner.port}", "Check --url"),
        ("QLOP_URL", "qlop.test:9651", "write https://"),
    ]

    for name, value, shown in mistakes:
        done = runner.qlop("report", "abc", "--wait", "1h", **{name: str(value)})
        assert (done.returncode, shown in done.stderr) == (1, True), done
        assert token not in done.stderr


@pytest.mark.parametrize(("status", "is_repeated"), [(307, False), (429, True)])
def test_token_follows_no_redirect_and_a_wait_for_a_turn_ends(
    runner, monkeypatch, status, is_repeated
):
    paths = []

    class Elsewhere(BaseHTTPRequestHandler):
        def do_GET(self):
            paths.append(self.path.partition("?")[0])
            self.send_response(status)
            self.send_header("Location", "/elsewhere")
            self.end_headers()

    monkeypatch.setattr(remote_daemon, "TURN_S", 3)
    with HTTPServer(("127.0.0.1", 0), Elsewhere) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        done = runner.qlop("status", QLOP_URL=f"http://127.0.0.1:{server.server_port}")
        server.shutdown()

    assert (done.returncode, {*paths}, len(paths) > 1) == (1, {"/time-zone"}, is_repeated)


def test_advice_fits_the_machine(runner):
    for line, advice, is_remote in (
        ("guests --sort disk", "add --fresh", False),
        ("report abcdef", "add --wait", True),
    ):
        shown = runner.qlop(*line.split()).stderr, runner.site.qlop(*line.split()).stderr
        assert [advice in text for text in shown] == [is_remote, not is_remote], shown


def test_reading_token_sends_no_manifests_and_gives_no_order(runner):
    manifests = {"root": "", "files": [], "findings": []}
    too_long = {"revision": "main", "more": "a" * 2000}
    posts = [route for route in features.ROUTES if route.startswith("POST") and "{" not in route]
    posts += [f"POST /{path}" for path in ("orders", "trigger", "foresight", "keep", "refresh")]

    for body in (manifests, too_long, {"revision": 7}, []):
        assert runner.request("POST /plan", json.dumps(body))[0] == 403
    assert runner.request("POST /plan", "{")[0] == 400
    assert {runner.request(route, '{"orders": []}')[0] for route in posts} == {403}


def test_many_pipelines_pass_in_turn_and_cycles_go_on(running):
    runner, daemon = running
    commit = runner.propose({"db.yaml": service("db", pool="nope")})
    body = json.dumps({"revision": commit, "review": "compare"})
    codes, end = set(), threading.Event()

    def ask_again_and_again() -> None:
        while not end.wait(0.1):
            codes.add(runner.request("POST /plan", body)[0])

    with ThreadPoolExecutor(8) as pool, contextlib.closing(runner.connect()) as silent:
        silent.request("POST", "/plan", b"{", {**runner.login, "Content-Length": "99"})
        askers = [pool.submit(ask_again_and_again) for _ in range(8)]
        try:
            served.wait_until(lambda: codes >= {200, 429}, why=lambda: codes)
            daemon.await_cycles(3)
            merged = runner.clone.push({"db.yaml": service("db", memory="640MiB")})
            assert runner.site.qlop("report", merged, "--wait", "30s").returncode == 0
            assert "that the daemon read" in runner.site.qlop("plan").stderr
        finally:
            end.set()
        for asker in askers:
            asker.result()
    assert codes == {200, 429}

    commit = runner.propose(MORE_MEMORY)
    pipelines = [started(runner, *CHECK, commit) for _ in range(3)]
    shown = [pipeline.communicate()[0] for pipeline in pipelines]
    assert [pipeline.returncode for pipeline in pipelines] == [2, 2, 2], shown


IN_GIT = "Tulip7"
WITH_NOTES = {
    "valid": f"'{IN_GIT}'",
    "list": f"[{IN_GIT}]",
    "mapping": f"{{{IN_GIT}: a}}",
    "colon": f"root: {IN_GIT}: a",
    "open-quote": f"'{IN_GIT}",
    "alias": f"*{IN_GIT}",
    "tag": f"!{IN_GIT} a",
    "next-line": f"Login\n  root: {IN_GIT}",
    "long": IN_GIT * 3000,
    "control": f'"{IN_GIT}\\a"',
    "owner-mark": f"'[qlop/v1 {IN_GIT}]'",
}


def test_no_answer_has_notes_or_secrets(tmp_path):
    routes = [route for route in {**queries.ROUTES, **features.ROUTES} if route[:3] == "GET"]
    routes += [f"GET /assistant/{name}" for name in ("status", "plan", "explain", "history")]
    pages = ("overview", "guest", "services", "service", "plan", "events", "changes", "reports")
    routes += [*(f"GET /page/{name}" for name in (*pages, "patch")), "GET /metrics"]
    answers = {}
    with prepared(tmp_path) as runner, runner.daemon():
        for case, text in WITH_NOTES.items():
            commit = runner.clone.push({"db.yaml": service("db", description=text)})
            runner.site.qlop("report", commit)
            asked = json.dumps({"revision": commit, "review": "compare"})
            code, answers[case, "POST /plan"] = runner.request("POST /plan?as=lines", asked)
            assert code == 200
            for route in routes:
                path = re.sub(
                    "{.*?}", "db", route.replace("{wanted}", commit).replace("{since}", "1d")
                )
                answers[case, route] = runner.request(f"{path}?as=lines&name=db")[1]
        link = runner.clone.directory / "secret.yaml"
        (tmp_path / "secret").write_text(f"{served.SECRET}: a")
        link.symlink_to(tmp_path / "secret")
        answers["link", "comment"] = runner.qlop(*CHECK, runner.propose({})).stdout
        proposed = runner.propose({"db.yaml": service("db", description=f"{IN_GIT}8")})
        comment = answers["proposed", "comment"] = runner.qlop(*CHECK, proposed).stdout

    leaks = []
    for place, answer in answers.items():
        for word in (NOTES, IN_GIT, served.SECRET):
            before, found, _ = answer.partition(word)
            if found:
                leaks.append(f"{place}: {before[-120:]}{word}")
    assert not leaks, "\n".join(leaks)
    assert "description" in comment


def test_report_waits_for_the_fetch_and_through_a_restart(tmp_path, monkeypatch):
    with prepared(tmp_path) as runner:
        with runner.daemon(QLOP_GIT_INTERVAL="1h") as daemon:
            commit = runner.clone.push(MORE_MEMORY)
            monkeypatch.chdir(tmp_path)
            without_clone = runner.qlop("report", "HEAD")
            monkeypatch.chdir(runner.clone.directory)
            early = runner.qlop("report", "HEAD")
            waiting = started(runner, "report", "main", "--wait", "2m")
            served.wait_until(lambda: any(tmp_path.glob("state/**/asked/**/refs/qlop/base")))
            served.wait(5)
            daemon.terminate()
            assert "Waiting for the daemon" in waiting.stdout.readline()
        with runner.daemon():
            shown = waiting.communicate()[0]
            typo = runner.clone.push({"db.yaml": MAIN["db.yaml"] + "  memmory: 1GiB\n"})
            refused = runner.qlop("report", typo, "--wait", "1h")

    assert (without_clone.returncode, "git can't read a clone" in without_clone.stderr) == (
        1,
        True,
    )
    assert (early.returncode, "add --wait" in early.stderr) == (1, True), early
    assert (waiting.returncode, commit[:7] in shown) == (0, True), shown
    assert (refused.returncode, "is refused" in refused.stderr) == (1, True), refused
    assert re.search(r"db.yaml:\d+.*memmory", refused.stderr), refused


def test_standby_says_that_it_is_one(tmp_path):
    port = served.free_port()
    own = {"QLOP_WEB_HTTPS_LISTEN": f"127.0.0.1:{port}", "QLOP_SOCKET": str(tmp_path / "s")}
    url = f"https://127.0.0.1:{port}"
    with prepared(tmp_path) as runner, runner.daemon():
        complete = runner.clone.git("rev-parse", "main")
        held = runner.clone.push({"db.yaml": service("db", pool="nope")})
        assert runner.site.qlop("report", held).returncode == 3
        with served.run_daemon(runner.site, **own) as standby:
            served.wait_until(lambda: "waiting_for" in standby.log(), why=standby.log)
            for line in (
                "status",
                "guests",
                "plan --revision main",
                "report abcdef",
                f"report {held}",
            ):
                done = runner.qlop(*line.split(), QLOP_URL=url)
                assert (done.returncode, "standby" in done.stderr) == (1, True), (line, done)
                assert "add --wait" not in done.stderr
            assert runner.qlop("report", complete, QLOP_URL=url).returncode == 0
