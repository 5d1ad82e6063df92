"""Hold an action after failures, longer each time."""

import re
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from shlex import quote

from qlop.model.action.action_id import action_name, does
from qlop.model.action.verb import Verb
from qlop.model.action.verb_words import infinitive
from qlop.model.archives import backup_failure
from qlop.model.desired.site_policy import Policy
from qlop.model.guest import agent_limits
from qlop.model.history.records import Failure, History, Repetition
from qlop.model.ids import ActionId
from qlop.model.messages.text import sentence
from qlop.model.subject import SubjectKind
from qlop.model.times.local_time import utc_seconds_text
from qlop.model.times.pauses import grown
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import missing_privilege

UNSENT_MAX = timedelta(minutes=1)
"""The longest wait for an action that could not be sent, so that it continues soon after an
outage."""

FREE_REPEATS = 3
"""How often an action may be repeated without a wait, because people may undo it by hand."""

ATTEMPTS_ALONE = 7
"""After so many attempts in vain, which take ten minutes by default, the hold needs a person. The
journal has this number, so it also holds after a restart and without a daemon."""

_REPEATS = "qlop tries again by itself. If the error repeats, correct its cause."
_KEEPS_STOPPING = (
    "Open the guest in PVE. Its Task History shows whether somebody stops it. If nobody does, watch"
    " its console for a crash."
)
_CHANGED_BACK = (
    "A person or another tool probably changes it back. Look for them in the Cluster log of PVE,"
    " and stop them. If their change is right, write it in the manifest."
)


def _next_attempt(at: datetime) -> str:
    return f"Next attempt: {utc_seconds_text(at)}."


def pause_of(
    action: ActionId,
    history: History,
    policy: Policy,
    caller: str = "",
    when: Callable[[datetime], str] = _next_attempt,
) -> tuple[Held, datetime] | None:
    """Return why an action must wait and until when, None if it never failed.

    ``caller`` is the user or token of qlop in PVE. ``when`` gives the last sentence of the remedy.
    """
    what, is_fetch = infinitive(action), does(action, Verb.ADD, SubjectKind.IMAGE)
    waits: list[tuple[datetime, str]] = []
    failure, unsent = history.failures.get(action), history.unsent.get(action)
    if failure is not None:
        at = failure.at + missing_privilege.PAUSE
        refused = missing_privilege.denial_in(what, failure, caller, when(at))
        if refused is not None:
            return refused, at
        if is_fetch:
            at = max(
                retry_at(failure, policy),
                failure.at + least_download_pause(failure),
            )
            name = action_name(action).subject.rpartition("/")[2].split("-", 3)[-1]
            message = f"Fetching {name} failed {_times(failure)}. Last error: {failure.message}"
            remedy = f"{download_remedy(failure)} {when(at)}"
            if unsent is None or resend_at(unsent, policy) <= at:
                return _paused(sentence(message), remedy.lstrip(), failure.count), at
        message = f"The attempt to {what} failed {_times(failure)}. Last error: {failure.message}"
        waits.append((retry_at(failure, policy), message))
    if unsent is not None:
        message = (
            f"The request to {what} could not be sent to PVE, {_times(unsent)}. Last error:"
            f" {unsent.message}"
        )
        waits.append((resend_at(unsent, policy), message))
    if waits:
        at, message = max(waits)
        advice = (
            agent_limits.remedy(message)
            or _snippet_remedy(message)
            or _sockets_remedy(message)
            or snapshot_remedy(message)
            or _limit_remedy(message)
            or _REPEATS
        )
        remedy = f"{advice} {when(at)}"
        is_routine = failure is None and unsent is not None and unsent.count == 1
        held = _paused(sentence(message), remedy, failure.count if failure else 0)
        return replace(held, is_routine=is_routine), at
    repetition = history.repetitions.get(action)
    if repetition is None:
        return None
    at, times = repeat_at(repetition, policy), times_text(repetition.count)
    if repetition.count < FREE_REPEATS:  # It only waits if it ended during the observation.
        message = f"The attempt to {what} has just ended. qlop is reading the result."
        return Held(reason=Hold.IN_FLIGHT, message=message), at
    message = f"qlop had to {what} {times}, because something undid it each time."
    advice = _KEEPS_STOPPING if action_name(action).verb is Verb.START else _CHANGED_BACK
    remedy = f"{advice} {when(at)}"
    return _paused(message, remedy, repetition.count), at


def _snippet_remedy(error: str) -> str:
    """Return what to do if PVE misses a snippet (``activate_volume``, PVE/Storage/Plugin.pm)."""
    found = re.search(r"volume '([^':]{1,100}:snippets/[^']{1,255})' does not exist", error)
    if found is None:
        return ""
    return (
        "Correct cloudInit, or copy the snippet to the node of the guest."
        f" `pvesm path {quote(found[1])}` prints its path."
    )


def _limit_remedy(message: str) -> str:
    """Return the remedy if the retention of a storage allows no further backup, else empty."""
    return backup_failure.keeping_all("STORAGE") if backup_failure.LIMIT in message else ""


def _sockets_remedy(error: str) -> str:
    """Return what to do if a VM with huge pages has more sockets than its node has NUMA nodes."""
    found = re.search(r"host NUMA node(\d{1,3}) doesn't exist", error)
    return f"Write cpu.sockets: {found[1]} in the manifest." if found else ""


def snapshot_remedy(error: str) -> str:
    """Return what to do if ZFS has no space for a snapshot. PVE may show much free space then."""
    if not re.search(r"cannot create snapshots?\b.*out of space", error):
        return ""
    return (
        "Free space on the ZFS pool of the guest's node. Without Thin provision, a snapshot needs"
        " free space for all data that was written to the disks since the last one."
    )


def _paused(message: str, remedy: str, attempts: int) -> Held:
    is_stuck = attempts >= ATTEMPTS_ALONE
    return Held(reason=Hold.BACKOFF, message=message, remedy=remedy, is_stuck=is_stuck)


def _times(failure: Failure) -> str:
    return times_text(failure.count) + (" in a row" if failure.count > 1 else "")


def times_text(count: int) -> str:
    """Return a number of times in words: once, twice, 3 times."""
    return {1: "once", 2: "twice"}.get(count, f"{count} times")


def retry_at(failure: Failure, policy: Policy) -> datetime:
    """Return when an action that failed may be tried again."""
    return failure.at + _wait(failure.count, policy)


def resend_at(unsent: Failure, policy: Policy) -> datetime:
    """Return when an action that could not be sent may be tried again."""
    return unsent.at + min(_wait(unsent.count, policy), UNSENT_MAX)


def repeat_at(repetition: Repetition, policy: Policy) -> datetime:
    """Return when an action that was undone may be repeated.

    A guest may shut itself down after each start, or a script may reset an option. Without a
    wait, qlop would change such a guest in every cycle.
    """
    if repetition.count < FREE_REPEATS:
        return repetition.at
    return repetition.at + _wait(repetition.count - FREE_REPEATS + 1, policy)


def _wait(count: int, policy: Policy) -> timedelta:
    return grown(policy.backoff_first, policy.backoff_max, count - 1)


# Say why a file could not be fetched, what helps, and when qlop tries again.

_FIRST_PAUSE, _LONGEST_PAUSE = timedelta(minutes=15), timedelta(days=1)

_AFTER_DOWNLOAD = {
    "checksum mismatch": "The file is not the expected one, so it was discarded. Compare checksum"
    " in the manifest with the publisher's, or write the url of another mirror.",
    "failed to verify file": "PVE can't read this image. Correct url or format in the manifest.",
    "qemu-img: ": "PVE can't read this image. Correct url or format in the manifest.",
    "can't be unpacked": "The file does not fit the ending of its name. Correct url in the manifest.",
    "it is a web page": "Write the url of the image itself. If the url is correct, check whether a"
    " proxy or a web filter blocks it for the machine of qlop.",
    "can't boot from this file": "Write the url of an ISO file, or of a disk image in qcow2, raw or"
    " vmdk. If the file is compressed, its name must end in .xz, .gz, .zst or .bz2.",
    "the file is larger than": "Correct url in the manifest. Or copy the image to a storage by hand,"
    " and write its volume as the source.",
    "no space left": "Free space on the storage, or name another one in imageStorage of the"
    " Cluster document.",
    "upload was interrupted": "Check the network to the node, the free space in /var/tmp there,"
    " and the size limit of a proxy.",
    "too large for the proxy": "Allow large requests in the proxy, or write the nodes themselves"
    " into api.endpoints.",
}
"""Errors that show only after the whole file was transferred, and their remedies."""

_OTHERS = {
    "failed to stat '/var/tmp/pveupload": "PVE took too long, and discarded the upload. Check that"
    " this node is in api.endpoints, and its load.",
    "is too slow": "Check the connection to this server, or write another mirror in the manifest.",
    "no space on storage": _AFTER_DOWNLOAD["no space left"],
    "can't keep the download": "Free space in this folder, on the machine of qlop.",
    "no checksum in": "Correct checksum in the manifest: write the digits, or the URL of the"
    " publisher's file with checksums.",
    "index of container archives": "As root on this node: `pveam update`. A new system may"
    " require a newer PVE. Or write url and checksum of an archive in the manifest.",
    "error 40": "The server does not offer this file. Correct url or checksum in the manifest.",
    "manifest unknown": "The registry does not have this tag. Correct url in the manifest.",
    "skopeo": "Check the name of the image, that the node can reach its registry without a login,"
    " and that skopeo is installed there. PVE does not use the proxy of the datacenter for this.",
    "qlop can't read": "Check that the machine of qlop can reach this server, or set https_proxy"
    " for qlop. Or write another mirror in the manifest.",
    "download failed": "Check that the node can reach this server, or set the HTTP proxy in the"
    " options of the datacenter. For https, the proxy requires PVE 8.4 or newer."
    " Or write another mirror in the manifest.",
}


def download_remedy(failure: Failure) -> str:
    """Return what helps after a failure, empty if that is unknown."""
    message, known = failure.message.lower(), _AFTER_DOWNLOAD | _OTHERS
    return next((text for error, text in known.items() if error in message), "")


def least_download_pause(failure: Failure) -> timedelta:
    """Return the pause that keeps qlop from transferring a useless file again and again."""
    if not any(error in failure.message.lower() for error in _AFTER_DOWNLOAD):
        return timedelta()
    return grown(_FIRST_PAUSE, _LONGEST_PAUSE, failure.count - 1, factor=4)
