"""The command: clean up after an earlier run, ask, run the checks, clean up, and report."""

import json
import secrets
import shutil
import signal
import sys
import time
from typing import IO

from accept import catalog, installation, record, report, survey, token
from accept.announcement import announcement
from accept.api import Api, ApiError, read_secret
from accept.checks import nodes
from accept.cleanup import Cleanup
from accept.errors import CheckError, RefusedError
from accept.ground import Ground
from accept.options import NAME, Options, parse
from accept.progress import say
from accept.record import Record
from accept.runner import Runner
from accept.tiny import build

FAILED, REFUSED, NOT_CLEAN, INTERRUPTED = 1, 2, 3, 130
_REMEDIES = {
    0: "Check the address of the node, and --ca-file or --fingerprint.",
    401: "Check --token-id, and the secret in --token-file.",
}


def main() -> int:
    """Run the command, and return its exit code."""
    options = parse(sys.argv[1:], [one.name for one in catalog.CHECKS])
    if options.token_file is None and options.clean is None:
        print(token.commands(options))
        return 0
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # as under nohup
            signal.signal(number, signal.default_int_handler)
    try:
        with record.lock(options.directory) as lock:
            return _command(options, lock)
    except ApiError as error:
        say(f"accept: {error}\n{_REMEDIES.get(error.status, 'Repair this, and try again.')}")
    except CheckError as error:
        say(f"accept: {error}. Repair this, and try again.")
    except (RefusedError, OSError) as error:
        say(f"accept: {error}")
    except KeyboardInterrupt:
        say("accept: interrupted. The same command removes what is left.")
        return INTERRUPTED
    return REFUSED


def _command(options: Options, lock: IO[str]) -> int:
    if options.token_file is None:
        raise RefusedError("--clean needs --token-file.")
    tiny = [options.tiny / name for name in (build.DISK, build.ARCHIVE)] if options.tiny else []
    for path in filter(None, (options.token_file, options.ca_file, *tiny)):
        if not path.exists():
            raise RefusedError(f"{path} was not found. Correct its path.")
    api = Api(options, read_secret(options.token_file))
    runs = [
        record.unfinished(options.directory),
        Record.of(options.clean, options) if options.clean else None,
    ]
    for old in filter(None, runs):
        if not _clean_up(Cleanup(api, old.options(options), old.run), old):
            return NOT_CLEAN
    if options.clean is not None:
        survey.require_rights(api, [])
        survey.require_free_range(api, options, with_backups=not options.backups_stay)
        if not any(runs):
            say(f"No unfinished run is recorded in {options.directory}.")
        return 0
    qlop = installation.version(options)
    cluster = survey.survey(api, options)
    say(announcement(cluster, catalog.trials(cluster)))
    if not options.yes:
        say("Begin? [y/N]")
        if sys.stdin.readline().strip().lower() not in {"y", "yes"}:
            raise RefusedError("Nothing was created. Scripts can add --yes.")
    return _run(api, cluster, qlop, lock)


def _run(api: Api, cluster: survey.Cluster, qlop: str, lock: IO[str]) -> int:
    options, trials = cluster.options, catalog.trials(cluster)
    say("Building the tiny guests.")
    tiny = options.tiny or build.built(options.directory)
    survey.require_free_range(api, options)  # The question may have waited for hours.
    this = Record.of(f"accept-{secrets.token_hex(3)}", options)
    folder, cleanup = options.directory / this.run, Cleanup(api, options, this.run)
    folder.mkdir(mode=0o700)
    this.save(options.directory)
    try:
        say(f"Run {this.run} checks its VMIDs and addresses.")
        survey.require_no_hidden_volumes(api, cluster, this.run)
        ground = Ground(api, cluster, this, cleanup, tiny)
        ground.prepare()
        Runner(ground, folder, lock).run(trials)
        code = 0
    except KeyboardInterrupt:
        code = INTERRUPTED
    except (CheckError, RefusedError, OSError) as error:
        say(f"accept: the run ends early: {error}")
        code = FAILED if any(one.seconds for one in trials) else REFUSED
    finally:
        is_clean = False
        try:
            is_clean = _clean_up(cleanup, this)
        finally:
            result = report.document(cluster, qlop, trials, is_clean=is_clean)
            (folder / "result.json").write_text(json.dumps(result, indent=1) + "\n")
            (folder / "result.txt").write_text(report.text(result) + "\n")
    if code != REFUSED:
        print(report.text(result), flush=True)
        say(
            f"You can share result.txt and result.json in {folder}. They have no names or addresses."
        )
    if any(row["result"] == "failed" for row in result["checks"]):
        say(
            f"To report a failure, send result.json and the logs {folder}/*.log. Read the logs first: they have names and addresses."
        )
        code = code or FAILED
    is_refused = code == REFUSED and not record.unfinished(options.directory)
    return code if is_clean or is_refused else NOT_CLEAN


def _clean_up(cleanup: Cleanup, run: Record) -> bool:
    """Remove the things of a run, and return whether nothing is left."""
    options = cleanup.options
    say(f"Removing the things of run {run.run}.")
    try:
        nodes.power_on(cleanup.api, run, options)
        survey.require_rights(cleanup.api, token.for_cleanup(options))
        time.sleep(5)  # The last request of a killed process may not have its task yet.
        cleanup.finish()
    except (CheckError, RefusedError) as error:
        say(
            f"accept: not everything was removed: {error}\nRepair this, and run the command of that run with --clean."
            f" {options.directory / record.FILE} has its storages, which the token needs."
        )
        return False
    for thing in sorted(cleanup.unproven):
        say(
            f"accept: {thing} has a VMID of the run, but is not provably of it. It stays: look at it in PVE."
            f" To try again: --clean {run.run}"
        )
    shutil.rmtree(options.directory / run.run / "qlop", ignore_errors=True)
    (options.directory / record.FILE).unlink(missing_ok=True)
    if cleanup.kept:
        say("These backups stay. Delete them on the backup server:")
        say("\n".join(f"  {one}" for one in sorted(cleanup.kept)))
    if not cleanup.unproven:
        names = ", ".join(filter(None, (NAME, *options.storages, options.backup_storage)))
        say(
            f"Nothing {'else ' if cleanup.kept else ''}is left with the VMIDs {options.vmids[0]} to {options.vmids[-1]}, on {names}."
        )
    say("(On a storage that is only for containers, PVE lists no disks without a guest.)")
    return not cleanup.unproven
