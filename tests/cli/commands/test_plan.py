"""``qlop plan`` with a running daemon."""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from qlop.cli import main
from qlop.cli.client import daemon_plan
from qlop.ports import ErrorKind, PortError
from qlop.reporting.render.plan import plan_document
from tests import builders as b
from tests.cli.daemon import served
from tests.cycle.planner import planning
from tests.daemon.web.views import Obedient

pytestmark = pytest.mark.real


@pytest.fixture(autouse=True)
def _settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in [name for name in os.environ if name.startswith("QLOP_")]:
        monkeypatch.delenv(name)
    (tmp_path / "qlop.yaml").write_text(f"journal: {tmp_path / 'journal.sqlite3'}\n")
    monkeypatch.setenv("QLOP_CONFIG", str(tmp_path / "qlop.yaml"))
    (tmp_path / "branch").mkdir()
    (tmp_path / "branch" / "web.yaml").write_text("kind: Service\n")


def planned(home: Path, control: Obedient, *arguments: str) -> int:
    async def run() -> int:
        async with served(home / "qlop.sock", control):
            return await asyncio.to_thread(main.outcome, ["plan", *arguments])

    return asyncio.run(run())


def test_daemon_plans_the_manifests_of_the_caller(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    control = Obedient()

    code = planned(tmp_path, control, str(tmp_path / "branch"))
    output = capsys.readouterr()

    assert code == 2
    assert [file.content for tree in control.trees for file in tree.files] == [b"kind: Service\n"]
    assert "Plan: 1 guest to create" in output.out
    assert "Planned from the state that the daemon read" in output.err


def test_json_has_the_time_of_the_observation(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    planned(tmp_path, Obedient(), str(tmp_path / "branch"), "--json")

    document = json.loads(capsys.readouterr().out)
    assert document["seen_at"].startswith("2026-")
    assert document["actions"]


def test_cluster_is_read_if_the_daemon_has_no_plan(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    control = Obedient(error=PortError(ErrorKind.NOT_FOUND, "not seen yet"))

    code = planned(tmp_path, control)
    errors = capsys.readouterr().err

    assert code == 1
    assert "not seen yet; reading the cluster instead" in errors
    assert "api.endpoints is missing" in errors


@pytest.mark.parametrize(
    "module", ["manifests.plan", "state.status", "state.explain", "state.history"]
)
def test_command_that_asks_the_daemon_imports_few_modules(module: str) -> None:
    heavy = (
        "aiohttp",
        "pydantic",
        "structlog",
        "qlop.cycle.planner",
        "qlop.manifest",
        "qlop.adapters.settings",
    )
    code = f"import sys, qlop.cli.main, qlop.cli.commands.{module}; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, check=True, text=True)

    assert [name for name in heavy if name in done.stdout.split()] == []


def test_write_that_waits_for_its_reboot_gives_the_exit_code_for_changes() -> None:
    plan = planning.plan_one(b.desired_guest(options={"cores": "4"}), b.guest())

    assert (plan.actions, daemon_plan.exit_code(plan_document(plan))) == ((), 2)
