"""Remember the reads of a command that have failed, whatever their readers make of that."""

import asyncio
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from http import HTTPStatus
from typing import Final

from qlop.adapters.pve.reads.encryption_keys import KEY_ERROR
from qlop.model.archives.archives import is_prune_refusal
from qlop.model.reading import Unknown
from qlop.ports import ErrorKind, Json, Method, PortError, PveApi, PveCall

SILENT_S: Final = 4.0
"""A read that is cancelled sooner was no longer needed. After this time, its reader gave up."""

FAILED: Final[ContextVar[dict[str, PortError]]] = ContextVar("failed reads")
"""The error of each read whose last attempt has failed. Only commands set this."""


@contextmanager
def noted() -> Iterator[Mapping[str, PortError]]:
    """Yield the failed reads of each API that is ``watched`` from now on."""
    failed: dict[str, PortError] = {}
    before = FAILED.set(failed)
    try:
        yield failed
    finally:
        FAILED.reset(before)


def watched(api: PveApi) -> PveApi:
    """Return an API that notes its failed reads in ``FAILED``, if that is set."""
    failed = FAILED.get(None)
    return api if failed is None else _Watched(api, failed)


def _is_answer(error: PortError) -> bool:
    """Return whether an error is a fact: PVE is older, a server won't prune, or a key is wrong."""
    return (
        error.status == HTTPStatus.NOT_IMPLEMENTED
        or is_prune_refusal(Unknown(str(error)))
        or KEY_ERROR.search(str(error)) is not None
    )


@dataclass(frozen=True, slots=True)
class _Watched:
    api: PveApi
    failed: dict[str, PortError]

    async def call(self, call: PveCall) -> Json:
        if call.method is not Method.GET or "/agent/" in call.route:  # Agents are often off.
            return await self.api.call(call)
        loop = asyncio.get_running_loop()
        values = "".join(f" {name}={value}" for name, value in call.params.items())
        read, began = f"{call.path}{values}", loop.time()
        try:
            answer = await self.api.call(call)
        except PortError as error:
            if _is_answer(error) or (error.is_refusal and call.has_substitute):
                self.failed.pop(read, None)
            elif error.kind in {ErrorKind.TRANSIENT, ErrorKind.INVALID, ErrorKind.DENIED}:
                self.failed[read] = error
            raise
        except asyncio.CancelledError:
            if (waited_s := loop.time() - began) >= SILENT_S:
                self.failed[read] = PortError(
                    ErrorKind.TRANSIENT, f"no answer in {waited_s:.0f} s"
                )
            raise
        self.failed.pop(read, None)
        return answer
