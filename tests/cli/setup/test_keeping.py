"""One command lets an existing site keep changes, and one moves it into git."""

import asyncio
import subprocess
from pathlib import Path

import pytest

from qlop.cli import options
from qlop.cli.doctor import keeping
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import receiver_unit, unit
from qlop.manifest.load import load
from qlop.model.messages.check_result import Outcome
from qlop.model.messages.remedy import commands_in
from qlop.sources import files, git_tree
from qlop.sources.writers import writer_for
from tests.e2e.commands import qlop
from tests.e2e.served import SECRET
from tests.sources import git_server
from tests.sources.write import protection

pytestmark = pytest.mark.real
Capture = pytest.CaptureFixture[str]
SERVICE = """apiVersion: qlop/v1
kind: Service
metadata: {name: %s}
spec: {type: vm, memory: 1GiB, vmid: %d, source: {existing: true}%s}
"""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("QLOP_API_TOKEN_SECRET", SECRET)
    monkeypatch.setattr(unit, "obstacle", lambda _: "A test installs no service.")
    (root := tmp_path / "site").mkdir()
    (root / "cluster.yaml").write_text(git_server.CLUSTER)
    for vmid, name in enumerate(("ask", "undo", "plain"), 100):
        changes = "" if name == "plain" else f", changes: {{byHand: {name}}}"
        (root / f"{name}.yaml").write_text(SERVICE % (name, vmid, changes))
    (file := tmp_path / "qlop.yaml").write_text(
        "# Ours\napi: {endpoints: ['https://127.0.0.1:1'], token_id: a@pve!bb}\n"
        f"desired_state: {root}\njournal: {tmp_path}/state/journal\n"
    )
    return file


def setup(capsys: Capture, config: Path, *words: str, code: int = 0) -> str:
    found, out, err = qlop(capsys, "setup", *words, "--config", str(config))
    assert found == code, out + err
    return " ".join((out + err).split())


def state(config: Path) -> tuple[Outcome, set[str]]:
    """Return what the doctor says, and the guests with ``byHand: keep``."""
    settings = options.settings_of(config, None)
    tree = files.load(settings.desired_state)
    if settings.git:
        tree = git_tree.load(
            git_tree.GitSource(repository=Path(settings.git.url), revision="main")
        )
    desired = load(tree).desired
    assert desired is not None
    names = {str(name) for name, one in desired.guests.items() if one.change_policy.keeps_by_hand}
    return asyncio.run(keeping.check(settings, desired)).outcome, names


@pytest.mark.parametrize("has_git", [False, True])
def test_existing_site_turns_it_on_and_off(
    config: Path, capsys: Capture, *, has_git: bool
) -> None:
    repository = str(config.with_name("cluster.git"))
    if has_git:
        setup(capsys, config, "--git", repository)
        setup(capsys, config, "--git", repository)
    assert state(config) == (Outcome.SKIP, set())
    refusal = writer_for(options.settings_of(config, None)).refusal
    assert refusal is not None
    (remedy,) = commands_in(refusal.hint)

    assert "--keep --yes" in setup(capsys, config, *remedy.words[2:])
    assert state(config) == (Outcome.PASS, set())
    assert ("protected" in setup(capsys, config, "--keep", "--yes")) is has_git
    assert state(config) == (Outcome.PASS, {"ask", "plain"})
    setup(capsys, config, "--no-keep")
    assert state(config) == (Outcome.WARN, {"ask", "plain"})
    assert config.read_text().startswith("# Ours\n")
    if has_git:
        count = ["git", "--git-dir", repository, "rev-list", "--count", "main"]
        assert subprocess.check_output(count) == b"2\n"


def test_protected_branch_gets_a_request(config: Path, capsys: Capture) -> None:
    repository = config.with_name("cluster.git")
    setup(capsys, config, "--git", str(repository))
    protection.protect(repository)

    shown = setup(capsys, config, "--keep", "--yes")

    assert f"not in force yet: open {protection.LINKS}qlop/main/by_hand and merge" in shown
    assert state(config) == (Outcome.PASS, set())
    subprocess.check_call(["git", "-C", repository, "branch", "-f", "main", "qlop/main/by_hand"])
    assert state(config) == (Outcome.PASS, {"ask", "plain"})


def test_later_exception_stays(config: Path, capsys: Capture) -> None:
    file = config.parent / "site/ask.yaml"
    asking = file.read_text()
    setup(capsys, config, "--keep", "--yes")
    file.write_text(asking)
    setup(capsys, config, "--keep", "--yes")
    assert state(config) == (Outcome.PASS, {"plain"})


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        ("git: {url: /none, tag: v1}", "git.tag"),
        ("git: {url: /none, signers: /none}", "git.signers"),
        (
            "git: {url: /none}\nfleet: {name: a, reports_url: /b, key_file: /c, signers: /d}",
            "in a fleet",
        ),
    ],
)
def test_other_settings_forbid_it(config: Path, capsys: Capture, lines: str, reason: str) -> None:
    config.write_text(text := f"{config.read_text()}{lines}\n")
    assert reason in setup(capsys, config, "--keep", code=1)
    assert config.read_text() == text
    assert reason in str(writer_for(options.settings_of(config, ["keep.write=true"])).refusal)


@pytest.mark.parametrize("url", ["git://git.example/c.git", "git@git.example:ops/c.git"])
def test_url_is_not_taken_as_a_folder(config: Path, capsys: Capture, monkeypatch, url) -> None:
    monkeypatch.chdir(config.parent)
    assert "not a URL" in setup(capsys, config, "--git", url, code=64)
    assert {one.name for one in config.parent.iterdir()} == {"site", "qlop.yaml"}


def test_no_manifest_is_lost_on_the_way_into_git(config: Path, capsys: Capture) -> None:
    (config.parent / "site/.gitignore").write_text("ask.yaml\n")
    assert "same manifests" in setup(capsys, config, "--git", f"{config.parent}/r", code=1)
    assert "exists already" in setup(capsys, config, "--git", str(config.parent), code=1)
    assert options.settings_of(config, None).git is None
    assert {one.name for one in config.parent.iterdir()} == {"site", "qlop.yaml"}


@pytest.mark.parametrize("place", ["/root/cluster.git", "site", "/srv/100%", "/srv/no-repository"])
def test_unusable_place_gets_no_service(place: str) -> None:
    with pytest.raises(CommandError):
        receiver_unit.service_text(Path(place), "refs/heads/main")
