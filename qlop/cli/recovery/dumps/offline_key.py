"""Prove that the offline key opens the dumps. The key is not sent to the daemon."""

from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli import options
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.dumps import verified_dumps
from qlop.features.dumps.run import keys
from qlop.features.dumps.run.failure import DumpError
from qlop.model.messages.text import first_names
from qlop.model.text.line import Span, Tone
from qlop.model.times.local_time import local_text

_TIMES_MAX = 5


def try_key(settings: Settings, name: str, file: Path) -> int:
    """Decrypt a file of each dump called ``name`` with the key in ``file``. Return the exit code.

    Raises:
        CommandError: if it is not the offline key, or a dump stays closed.
    """
    try:
        _, recipients = keys.read_key(file)
    except DumpError as error:
        raise CommandError(str(error)) from None
    inputs = read_cluster.read(settings)[0].inputs
    if inputs is None:
        raise CommandError("The manifests can't be read.", "see `qlop plan`")
    dump = next((one for one in inputs.desired.dumps if one.name == name), None)
    if dump is None:
        raise CommandError(f"No DatabaseDump is called {name}.")
    if dump.offline_recipient not in recipients:
        raise CommandError(
            f"{file} does not have the offline key of {name}, {dump.offline_recipient}.",
            "If that key is lost, create a new one with `age-keygen`, and commit it as"
            " recipients.offline. qlop then takes a new dump",
        )
    archive = verified_dumps.archive_of(settings, inputs, dump, file)
    if isinstance(archive, str):
        raise CommandError(f"The dumps of {name} can't be read: {archive}")
    if not archive.dumps:
        raise CommandError(f"There are no dumps of {name}.")
    closed = [one.began_at for one in reversed(archive.dumps) if not one.key_fits]
    if closed:
        times = first_names([local_text(one, dump.schedule.zone) for one in closed], _TIMES_MAX)
        raise CommandError(
            f"The key opens {len(archive.dumps) - len(closed)} of {len(archive.dumps)} dumps of"
            f" {name}. It does not open those from {times}.",
            "They are damaged, or need an earlier offline key. Keep that key as long as these dumps",
        )
    terminal.say(Span("opened", Tone.GOOD), f": the offline key opens each dump of {name}")
    return options.CONVERGED
