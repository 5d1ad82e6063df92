"""Read the machine versions of VMs whose disks should move."""

import asyncio
from collections.abc import Mapping
from datetime import datetime, timedelta

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse import parse_version
from qlop.adapters.pve.parsers.parse_move_facts import parse_running_machine
from qlop.adapters.pve.reads.api_reads import ask
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import VmId
from qlop.model.observed.move_facts import MoveFacts, MoveQuestion
from qlop.model.reading import Known, Unknown
from qlop.ports import PveApi

TIMEOUT_S = 5.0
PERIOD = timedelta(seconds=30)


class MoveFactReader:
    """Reads the facts as long as a plan needs them.

    After a failed read, the last answer stays. So a busy QEMU does not withdraw a request.
    """

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._read_at: datetime | None = None
        self._answers: Mapping[MoveQuestion, MoveFacts] = {}

    @property
    def found(self) -> Mapping[VmId, MoveFacts]:
        """Return the facts of each VM that was asked for."""
        return {question.vmid: facts for question, facts in self._answers.items()}

    async def read_due(self, now: datetime, asked: frozenset[MoveQuestion]) -> None:
        """Read the facts if they are old, or if the questions have changed."""
        if not asked:
            self._answers = {}
            return
        is_fresh = self._read_at is not None and abs(now - self._read_at) < PERIOD
        if is_fresh and asked == self._answers.keys():
            return
        due = sorted(asked, key=lambda question: question.vmid)
        answers = await asyncio.gather(*map(self._read, due))
        self._answers = dict(zip(due, answers, strict=True))
        self._read_at = now

    async def _read(self, question: MoveQuestion) -> MoveFacts:
        last = self._answers.get(question, MoveFacts())
        machine = None
        if question.is_running:
            call = read_calls.guest_status(GuestKind.VM, question.node, question.vmid)
            status = await ask(self._api, call, parse_running_machine, TIMEOUT_S)
            machine = _newest(status, last.running_machine)
        call = read_calls.node_version(question.node)
        release = await ask(self._api, call, parse_version, TIMEOUT_S)
        return MoveFacts(
            running_machine=machine,
            release=release.value if isinstance(release, Known) else last.release,
        )


def _newest[T](answer: Known[T] | Unknown, last: T | None) -> T | None:
    return answer.value if isinstance(answer, Known) else last
