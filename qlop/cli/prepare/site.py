"""What both preparations do: show steps and ask, then wait for people and for the daemon.

A preparation stores no progress. Each run finds out what is missing, so it can be repeated.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.doctor import images
from qlop.cli.new import addresses, checks, read_offer
from qlop.cli.new.draft import Draft, Spec
from qlop.cli.new.wishes import NONE, Wishes
from qlop.cli.own_reads import read_cluster
from qlop.cli.ownership import import_changes
from qlop.cli.prepare.manifests import Manifests
from qlop.cli.prepare.wishes import CommonWishes
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import chosen_backup
from qlop.cli.setup.dialog import Dialog
from qlop.features.dumps.run import reachable_guest
from qlop.manifest.export.write_manifests import entries_of
from qlop.model.cluster.privileges import Feature
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.text.json_value import Plain, documents_in
from qlop.model.text.line import Span, Tone

POLL_S: Final = 1.0
CLUSTER_POLL_S: Final = 4.0
DAEMON_S: Final = 45 * 60.0
"""The build of a template may take 30 minutes."""
AGAIN: Final = "Run this command again. It continues where it has stopped."


@dataclass(frozen=True, slots=True)
class Step:
    """A change, and its description for the person who allows it."""

    text: str
    do: Callable[[], object]


class _PersonNeededError(Exception):
    """A person has to act, and nobody is at the terminal."""


def run(wishes: CommonWishes, name: str, prepare: Callable[[Site], int]) -> int:
    """Run a preparation for the guest or service ``name``, and return the exit code."""
    try:
        return prepare(Site(wishes, name))
    except _PersonNeededError:
        terminal.say(Span("Not finished. ", Tone.WARN), "After that, run this command again.")
        return options.HELD


class Site:
    """The cluster, its daemon, the person's manifests, and the guests that are prepared."""

    def __init__(self, wishes: CommonWishes, name: str) -> None:
        self.wishes = wishes
        self.settings = options.settings_of(wishes.config, wishes.overrides)
        self.dialog = Dialog(says_yes=wishes.yes)
        answer = daemon_client.ask(self.settings.socket_file, "status") or daemon_client.NO_DAEMON
        if not isinstance(answer, DaemonReply):
            raise CommandError(answer.message)
        seen, cache = read_cluster.read(self.settings)
        self.inputs: PlanInput = read_cluster.complete(seen, cache)[0]
        self.guests = chosen_backup.guests_in(seen, name)
        checkout = wishes.checkout if self.settings.git is not None else None
        cluster = self.inputs.desired.cluster.name
        self.manifests = Manifests(import_changes.own_directory(self.settings, checkout, cluster))
        self.desired = self.manifests.checked()
        """The person's manifests before this run. In git, they may not be pushed yet."""
        if behind := _contents(self.inputs.desired) - _contents(self.desired):
            raise CommandError(
                f"qlop uses {min(behind)}, which {self.manifests.root} does not have.",
                "Run `git pull` there, or push your changes.",
            )

    def running(self, name: GuestName) -> ObservedGuest:
        """Return a guest that provably is qlop's.

        Raises:
            CommandError: if it is not, or does not run.
        """
        guest = reachable_guest.owned_guest(self.inputs, name)
        if isinstance(guest, str):
            raise CommandError(guest)
        return guest

    def draft(self, name: str, wishes: Wishes, beside: ObservedGuest) -> Spec:
        """Return the ``spec`` of a new VM without backups, in the network of another guest."""
        offer = read_offer.read(self.settings)
        checks.check_name(name, self.manifests.loaded, offer.observed)
        nics = beside.config.value.nics if isinstance(beside.config, Known) else {}
        nic = nics[min(nics)].properties if nics else {}
        wishes = replace(
            wishes,
            address=self.wishes.address,
            gateway=self.wishes.gateway,
            storage=self.wishes.storage or wishes.storage,
            bridge=nic.get("bridge", ""),
            vlan=int(nic["tag"]) if "tag" in nic else None,
            backup=NONE,
        )
        return Draft(
            wishes=wishes,
            entries=entries_of(self.manifests.loaded),
            observed=offer.observed,
            addresses=addresses.find(offer, self.manifests.tree, self.desired),
            dialog=self.dialog,
        ).spec()

    def token_lacks(self, features: Iterable[Feature], desired: Desired) -> list[str]:
        """Return what the token and the cluster lack, with the commands for root."""
        found = asyncio.run(images.problems(self.settings, desired, frozenset(features)))
        return [text for one in found for text in (one.message, one.remedy) if text]

    def carry_out(self, steps: Sequence[Step]) -> bool:
        """Show the steps, ask, and take them. Return false after a dry run.

        Raises:
            CommandError: if the person refuses.
        """
        terminal.say("The steps:")
        for number, step in enumerate(steps, 1):
            terminal.say(f"{number:>3}. {step.text}")
        terminal.show_text("".join(f"{one}\n" for one in self.manifests.differences()))
        if self.wishes.dry_run:
            terminal.say("Nothing was changed, because of --dry-run.")
            return False
        if not self.dialog.confirm("Take these steps?", default=None):
            raise CommandError("Nothing was changed.")
        for number, step in enumerate(steps, 1):
            terminal.show_note(f"{number}/{len(steps)}: {step.text}")
            step.do()
        return True

    def await_person(self, missing: Callable[[], Sequence[str]]) -> None:
        """Show what only a person can do, and wait until nothing is ``missing``."""
        shown: Sequence[str] = ()
        while texts := missing():
            if texts != shown:
                shown = texts
                terminal.show_text("".join(f"{one}\n" for one in texts))
                if self.wishes.dry_run or not self.dialog.can_ask:
                    raise _PersonNeededError
                terminal.show_note("Waiting for that. After Ctrl-C, you can run this again.")
            time.sleep(CLUSTER_POLL_S)

    def manifest_steps(self, message: str, *documents: tuple[str, str]) -> list[Step]:
        """Return the steps after which the daemon uses the manifests.

        ``documents`` are the parts that this or an earlier run has written, each with its name.
        """
        manifests, steps = self.manifests, []
        wanted = _contents(manifests.checked()) & {f"{kind} {name}" for kind, name in documents}
        if manifests.changed:
            steps.append(Step("Write the manifests that are shown below.", manifests.write))
        if self.settings.git is not None and not wanted <= _contents(self.inputs.desired):
            request = (
                "Commit and push the manifests:",
                manifests.commit_command(message, *documents),
            )

            def await_push() -> None:
                self.await_person(lambda: () if wanted <= _contents(self._pushed()) else request)

            steps.append(Step("Wait until you have committed and pushed them.", await_push))
        return steps

    def _pushed(self) -> Desired:
        found = asyncio.run(read_cluster.read_base(self.settings, None))
        return found.value if isinstance(found, Known) else self.inputs.desired

    def await_guest(self, name: GuestName) -> tuple[DesiredGuest, ObservedGuest]:
        """Wait until the daemon uses the present manifests, and has started a guest of them.

        Raises:
            CommandError: if that takes too long.
        """
        revision, shown, end_s = self._pushed().revision, "", time.monotonic() + DAEMON_S
        while why := self._why_not_ready(name, revision):
            if time.monotonic() > end_s:
                raise CommandError(f"{name} is not ready. {why}", f"See `qlop status`. {AGAIN}")
            if why != shown:
                terminal.show_note(f"{name}: {why}")
                shown, revision = why, self._pushed().revision  # Somebody may have committed.
            time.sleep(POLL_S)
        self.inputs, _ = read_cluster.read_complete(self.settings)
        return self.inputs.desired.guests[name], self.running(name)

    def _why_not_ready(self, name: GuestName, revision: str) -> str:
        answer = daemon_client.ask(self.settings.socket_file, "status") or daemon_client.NO_DAEMON
        if not isinstance(answer, DaemonReply):
            return answer.message
        status = answer.document if isinstance(answer.document, dict) else {}
        if status.get("stalled") or status.get("revision") != revision:
            return str(status.get("stalled") or "The daemon has not read the manifests yet.")
        guests = documents_in(status.get("guests"))
        return _why_waiting(next((one for one in guests if one["name"] == name), {}))


def _why_waiting(guest: Mapping[str, Plain]) -> str:
    if isinstance(action := guest.get("inflight"), dict):
        return f"{action['summary']} …"
    if guest.get("power") == "running" and guest.get("verdict") != "act":
        return ""
    if guest.get("verdict") == "held":
        return f"{guest['message']} {guest['remedy']}".strip()
    return "Waiting until it runs."


def _contents(desired: Desired) -> set[str]:
    """Return the parts of the manifests that a preparation may write."""
    return {
        *(f"Service {name}" for name in desired.services),
        *(f"the backup of {name}" for name, one in desired.services.items() if one.backup),
        *([f"the testNetwork of {desired.cluster.name}"] if desired.cluster.test_network else []),
        *(f"DatabaseDump {one.name}" for one in desired.dumps),
        *(f"RestoreTest {one.name}" for one in desired.restore_tests),
    }
