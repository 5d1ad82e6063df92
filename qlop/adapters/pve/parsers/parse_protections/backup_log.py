"""Read the log of a backup task.

The lines are those of ``getlock``, ``exec_backup`` and ``exec_backup_task`` in PVE/VZDump.pm, and of
``query_backup_status_loop`` in PVE/VZDump/QemuServer.pm.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from qlop.adapters.pve.parsers.payload import FormatError, reading_of, rows_of, text
from qlop.model.features.protections.backup_log import BackupLog, Phase
from qlop.model.ids import VmId
from qlop.ports import Json

_COMMAND = "INFO: starting new backup job: vzdump"
_OPTION = re.compile(r" --([\w-]+) ((?:'[^']*'|\\'|\S)+)")
_NO_FILE = "unable to open file"
"""The only line if the file of a log is gone (``dump_logfile``). The status is still 200."""
_STARTED = re.compile(r"INFO: Starting Backup of VM (\d+) \((\w+)\)")
_ON_SERVER = re.compile(r"INFO: creating Proxmox Backup Server archive '(?:vm|ct)/(\d+)/(\S+Z)'")
_IN_FOLDER = re.compile(r"INFO: creating vzdump archive '(.*)/")
_STARTED_AT = re.compile(r"INFO: Backup started at (.+)")
_FAILED = re.compile(r"ERROR: Backup of VM (\d+) failed - (.*)")
_TOOL_ERROR = re.compile(
    r"(?:INFO: )?(Error: .*|(?:tar|rsync): .*(?:denied|failed|Input/output).*|.*(?:No space left|quota exceeded).*)"
)
_LONG_COMMAND = re.compile(r"command '.{80,}' failed")
_PROCESSED = re.compile(r"INFO: processed (.+) in .+, uploaded (.+)")
_LIMIT = re.compile(r"INFO: bandwidth limit: (\d+) K")
_AFTER_ARCHIVE = (
    "INFO: archive file size:",
    "INFO: adding notes to backup",
    "INFO: marking backup as protected",
    "INFO: prune older backups",
    "INFO: Finished Backup of VM",
)
_PHASES = (
    (("INFO: trying to get global lock",), Phase.WAITS),
    (("INFO: 100% (", "INFO: starting external backup"), Phase.SILENT_COPY),
    (("INFO: processed ",), Phase.UPLOADS),
    (("INFO: got global lock", "INFO: Duration: ", *_AFTER_ARCHIVE), Phase.BETWEEN_GUESTS),
)


@reading_of("log of a backup task")
def parse_backup_log(payload: Json) -> BackupLog:
    """Return what a task was asked to do, what it has done, and what it does now."""
    lines = [text(row, "t") for row in rows_of(payload)]
    if len(lines) == 1 and lines[0].startswith(_NO_FILE):
        raise FormatError(lines[0])
    log = _with_results(_beginning(lines), lines)
    return _with_progress(log, lines)


def _beginning(lines: Sequence[str]) -> BackupLog:
    log = BackupLog()
    for line in lines:
        if line.startswith(_COMMAND):
            options = {key: value.strip("'") for key, value in _OPTION.findall(line)}
            log = replace(log, options=options, named=_vmids(line.partition(" --")[0]))
        elif line.startswith("INFO: skip external VMs:"):
            log = replace(log, elsewhere=_vmids(line))
        elif line.startswith("ERROR: can't acquire lock"):
            log = replace(log, lock_error=line.removeprefix("ERROR: "))
        elif _STARTED.match(line):
            break
    return log


def _vmids(words: str) -> frozenset[VmId]:
    return frozenset(VmId(int(number)) for number in re.findall(r"\d+", words))


def _with_results(log: BackupLog, lines: Sequence[str]) -> BackupLog:
    saved: set[VmId] = set()
    begun: dict[VmId, str] = {}
    clocks: dict[VmId, str] = {}
    errors: dict[VmId, str] = {}
    current = None
    tool_error = ""
    for line in lines:
        if match := _STARTED.match(line):
            current = VmId(int(match[1]))
            tool_error = ""
        elif match := _ON_SERVER.match(line):
            begun[VmId(int(match[1]))] = match[2]
        elif match := _IN_FOLDER.match(line):
            log = replace(log, folder=match[1])
        elif current is not None and (match := _STARTED_AT.match(line)):
            clocks[current] = match[1]
        elif match := _FAILED.match(line):
            # The error of a container has a long command and its exit code, but not the reason.
            error = _LONG_COMMAND.sub("command failed", match[2])
            errors[VmId(int(match[1]))] = f"{error} ({tool_error})" if tool_error else error
            tool_error = ""
        elif current is not None and line.startswith(_AFTER_ARCHIVE):
            saved.add(current)
        elif not line.startswith("ERROR") and (match := _TOOL_ERROR.match(line)):
            tool_error = match[1]
    try:
        times = {vmid: datetime.fromisoformat(at) for vmid, at in begun.items() if vmid in saved}
        local = {vmid: datetime.fromisoformat(f"{at}Z") for vmid, at in clocks.items()}
    except ValueError as invalid:
        raise FormatError(str(invalid)) from invalid
    return replace(
        log, saved=frozenset(saved), server_times=times, local_times=local, errors=errors
    )


def _with_progress(log: BackupLog, lines: Sequence[str]) -> BackupLog:
    phase = Phase.BETWEEN_GUESTS
    current = None
    sizes = None
    steps = limit = 0
    for line in lines:
        if match := _PROCESSED.match(line):
            if match.groups() == sizes:
                continue  # A timer writes this line, also while the upload hangs.
            sizes = match.groups()
        elif match := _STARTED.match(line):
            current = VmId(int(match[1]))
            phase = Phase.COPIES_VM if match[2] == "qemu" else Phase.SILENT_COPY
        elif match := _LIMIT.match(line):
            limit = int(match[1]) * 1024
        elif line.startswith(("INFO: Finished Backup of VM", "ERROR: Backup of VM")):
            current = None
            phase = Phase.BETWEEN_GUESTS
        phase = next((new for starts, new in _PHASES if line.startswith(starts)), phase)
        steps += 1
    last_line = lines[-1] if lines else ""
    return replace(
        log,
        phase=phase,
        current=current,
        steps=steps,
        last_line=last_line,
        limit_bytes_per_s=limit,
    )
