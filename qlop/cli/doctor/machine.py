"""Check this machine: the service, disk space, SSH keys, secrets and the git repository."""

import asyncio
import os
import shutil
import subprocess
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from qlop.adapters.pve.parsers import vmlist
from qlop.adapters.remote.ssh import SshShell
from qlop.adapters.secrets.store import SecretStore
from qlop.adapters.settings.connections import SshSettings
from qlop.adapters.settings.settings import SecretSettings, Settings
from qlop.adapters.system import age, disk
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.model.desired.state import Desired
from qlop.model.messages.check_result import CheckResult, failure, passed, skipped, warning
from qlop.model.units import counted, rounded_size
from qlop.ports import PortError
from qlop.sources import git
from qlop.upkeep.early_warnings import own_disk

SSH_TIMEOUT_S = 6.0
GIT_TIMEOUT_S = 5.0
_OF_DAEMON = ("git-", "notification-", "secret-", "gateway-", "vpn-")
"""The codes of warnings that the daemon may have although the checks of this command pass."""


def check_service(settings: Settings) -> list[CheckResult]:
    """Return whether the daemon answers, and the problems that it reports."""
    reply = daemon_client.ask(settings.socket_file, "status", may_lack_parts=True)
    match reply:
        case None:
            return [
                warning(
                    "The daemon is not running, so nothing is applied automatically.",
                    "Start it: systemctl enable --now qlop. `qlop setup` installs the service,"
                    " as a watcher with --read-only. `qlop plan` needs no daemon.",
                )
            ]
        case Refusal(message=message):
            return [warning(f"The daemon does not answer: {message}")]
        case DaemonReply(document=status):
            return [passed("The daemon is running."), *_daemon_problems(status)]


def _daemon_problems(status: object) -> Iterator[CheckResult]:
    """Yield what fails for the daemon. It has fewer rights than root, and older settings."""
    if not isinstance(status, dict):
        return
    if stalled := status.get("stalled"):
        yield warning(f"The daemon changes nothing: {stalled}", "qlop status")
    for finding in status.get("findings", ()):
        if finding["severity"] == "error" or finding["code"].startswith(_OF_DAEMON):
            text = finding["message"]
            result = warning(f"The daemon reports: {text}", finding["hint"])
            # JSON has no field for the service, which stands before the message.
            yield replace(
                result, subject=text.partition(": ")[0] if ": " in text else "", reported=text
            )


def check_space(settings: Settings) -> list[CheckResult]:
    """Return whether the disk has space for the journal."""
    directory = settings.journal.parent
    try:
        free, total = disk.free_and_total(directory)
    except OSError as error:
        return [failure(f"{directory} can't be read: {error.strerror}")]
    report = failure if free < own_disk.SPACE_MIN else warning
    found = [report(one.message, one.hint) for one in own_disk.warnings(directory, free, total)]
    return found or [passed(f"{rounded_size(free)} free for the journal in {directory}.")]


async def check_ssh(settings: Settings) -> list[CheckResult]:
    """Return whether the SSH key can read the versions of the configurations on each node."""
    if settings.ssh is None:
        return [
            skipped(
                "No read-only SSH key for the nodes (the setting `ssh`). It is optional: docs/ssh-key.md"
            )
        ]
    hosts = settings.hosts_of(settings.ssh)
    return [*await asyncio.gather(*(_ssh_result(settings.ssh, host) for host in hosts))]


async def _ssh_result(settings: SshSettings, host: str) -> CheckResult:
    shell = SshShell(settings, [host])
    try:
        await shell.run(vmlist.COMMAND, timeout_s=SSH_TIMEOUT_S)
    except PortError as error:
        return warning(
            f"SSH to {host} does not work: {error}", "qlop works without it, but notices less."
        )
    finally:
        await shell.close()
    return passed(f"SSH to {host} works.")


def check_repository(root: Path) -> list[CheckResult]:
    """Return whether the manifests are in git, with all changes committed."""
    if not any(root.rglob("*.y*ml")):  # A watcher needs no manifests.
        return []
    if unfinished := git.unfinished_work(root):
        return [warning(f"{unfinished}.")]
    if shutil.which("git") is None:
        return [skipped("git is not installed, so the repository is not checked.")]
    return [*_repository_results(root)]


def _repository_results(root: Path) -> Iterator[CheckResult]:
    # The repository could contain commands, for example as core.fsmonitor. git itself refuses
    # repositories of other users.
    command = ["git", "-c", "core.fsmonitor=false", "-C", str(root), "status", "--porcelain", "."]
    environment = {**os.environ, "LC_ALL": "C", "GIT_OPTIONAL_LOCKS": "0"}
    try:
        done = subprocess.run(  # noqa: S603 - a constant command and a path
            command,
            env=environment,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=GIT_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        yield warning(f"git does not answer in {root}.", "Check the file system.")
        return
    if "not a git repository" in done.stderr:
        yield warning(
            f"{root} is not in git, so nobody can see who changed what.",
            f"cd {root} && git init && git add . && git commit -m 'First manifests'",
        )
    elif done.returncode != 0:
        yield skipped(f"git can't read {root}: {done.stderr.strip().partition(chr(10))[0]}")
    elif changed := len(done.stdout.splitlines()):
        yield warning(
            f"{root} has changes that are not committed ({changed}). They are in force.",
            f"git -C {root} status",
        )
    else:
        yield passed(f"{root} is in git, and all changes are committed.")


# Check that qlop can use the secrets of the manifests.


def check_secrets(settings: SecretSettings, desired: Desired | None) -> Iterator[CheckResult]:
    """Yield the results for the key and for each secret that can't be used."""
    if settings.key is not None:
        try:
            age.recipients_of(settings.key.get_secret_value())
        except age.AgeError as error:
            yield failure(
                f"The key for secrets is invalid: {error}.", "Restore it from your copy."
            )
    if desired is None:
        return
    unusable = SecretStore(settings).use(desired)
    yield from map(failure, unusable.values())
    used = {secret for service in desired.services.values() for secret in service.secrets}
    if used and not unusable:
        yield passed(f"qlop can read the {counted(len(used), 'secret')} of the manifests.")
