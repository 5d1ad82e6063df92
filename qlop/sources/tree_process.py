"""Read manifests for a command, in a separate process.

If a network mount is down, a process that reads from it can't even be killed. After a time limit,
the command reports this and no longer waits for the process.
"""

import pickle
import signal
import subprocess
import sys
from pathlib import Path
from typing import Final

from qlop import workers
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.finding import Finding
from qlop.sources import files

DEADLINE_S: Final = 30.0
"""The time limit. Ten thousand files take two seconds."""
HANGS: Final = "manifests-hang"
"""The code of the error after the time limit."""


def load(root: Path, deadline_s: float = DEADLINE_S) -> SourceTree:
    """Return the same as ``files.load``, or an error after the time limit."""
    process = subprocess.Popen(  # noqa: S603 - our own module
        workers.command(__name__, str(root)),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        env=workers.environment(),
    )
    assert process.stdout is not None
    try:
        output, _ = process.communicate(timeout=deadline_s)
    except subprocess.TimeoutExpired:
        error = hanging(str(root), deadline_s)
        return SourceTree(root=str(root), files=(), findings=(error,))
    finally:
        process.stdout.close()
        workers.end(process, 2)
    tree: SourceTree = pickle.loads(output)  # noqa: S301 - our own process
    return tree


def hanging(root: str, deadline_s: float) -> Finding:
    """Return the error for manifests that could not be read in time."""
    return Finding.error(
        HANGS,
        f"Reading the manifests in {root} took more than {deadline_s:g} s.",
        hint="Check whether a network mount is down.",
    )


def main() -> None:
    """Write the manifests of the directory in the first argument to the standard output."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # After Ctrl-C, the command ends this process.
    sys.stdout.buffer.write(pickle.dumps(files.load(Path(sys.argv[1]))))


if __name__ == "__main__":
    main()
