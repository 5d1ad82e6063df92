"""Check that the daemon can write changes from PVE into the manifests. Nothing is written."""

import os
import tempfile
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import paths
from qlop.model.desired.manifest_edit import WriteError
from qlop.model.desired.state import Desired
from qlop.model.messages.check_result import CheckResult, passed, skipped, warning
from qlop.sources import writers
from qlop.sources.write import receiver

_NOT_KEPT = "qlop can't keep changes from the GUI by itself."


async def check(settings: Settings, desired: Desired) -> CheckResult:
    """Return whether keeping works. If nobody has asked for it, a no is not a problem."""
    if refusal := writers.writer_for(settings).refusal:
        policies = (guest.change_policy for guest in desired.guests.values())
        is_wanted = settings.keep.write or any(one.keeps_by_hand for one in policies)
        return (warning if is_wanted else skipped)(f"{_NOT_KEPT} {refusal}", refusal.hint)
    place = writers.place_text(settings)
    if local := receiver.local_place(settings):
        socket = receiver.socket_of(*local)
        if _is_service(settings) and not socket.exists():
            return warning(f"{_NOT_KEPT} The service may not write to {place}.", receiver.INSTALL)
        if socket.exists() and not os.access(socket, os.W_OK):
            return skipped(f"Only root can check whether qlop can write to {place}.")
    try:
        with tempfile.TemporaryDirectory(prefix="qlop-") as directory:
            await writers.unrestricted(settings, Path(directory)).check()
    except WriteError as error:
        return warning(f"{_NOT_KEPT} {error}", error.hint)
    if settings.git is not None and settings.git.url.startswith("https://"):
        # Gitea checks the right to write only in a hook, which a dry run does not reach.
        return passed(
            f"The git server accepts qlop's token for {place}. Only a real push shows whether"
            " qlop may write to it."
        )
    limit = (
        " If the branch is protected, qlop pushes to branches of its own." if settings.git else ""
    )
    return passed(f"qlop has write access to {place}, to keep changes from the GUI.{limit}")


def _is_service(settings: Settings) -> bool:
    return settings.journal == paths.JOURNAL and Path("/run/systemd/system").is_dir()
