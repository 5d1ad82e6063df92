"""A guest that users may have written to is overwritten only with ``--discard-changes``."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from types import SimpleNamespace

import pytest

from qlop.moving_in import new_guest, server_checks
from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_record import Step
from qlop.moving_in.server_run import ServerRun
from tests.moving_in.test_checks import RECORD, REQUEST

USED = replace(RECORD, is_used=True)


class Asked(Exception):  # noqa: N818
    """All guards have passed, and the person is asked."""


@pytest.fixture
def run(monkeypatch):
    """Return a function that runs the command up to its question. ``found`` is on the machines."""

    async def nothing(*_):
        return None, None

    def ask(purpose):
        raise Asked(purpose)

    def run(record, *, found=RECORD, is_suspended=True, **options):
        async def checked_record(*_):
            return found, []

        monkeypatch.setattr(server_checks, "checked_record", checked_record)
        monkeypatch.setattr(new_guest, "find", lambda *_: SimpleNamespace(target=RECORD.guest))
        saved = []
        command = ServerRun(
            **{"switch": False, "undo": False, "dry_run": False, "discard_changes": False}
            | options,
            **dict.fromkeys(("say", "warn", "publish", "check_allowed"), lambda _: None),
            request=REQUEST,
            service="new",
            record=record,
            settings=None,
            connections=SimpleNamespace(named_source=nothing, guest=nothing, close=nothing),
            confirm=ask,
            read=nothing,
            is_off=nothing,
            save=saved.append,
            suspensions=lambda: ["order"] * is_suspended,
            check_no_freeze=lambda: None,
        )
        with pytest.raises((CopyError, Asked)) as raised:
            asyncio.run(command.carry_out(0, timedelta()))
        return str(raised.value), saved

    return run


@pytest.mark.parametrize(
    ("record", "given", "reason"),
    [
        (None, {"found": USED}, "was in service"),
        (USED, {}, "may hold new data"),
        (RECORD, {"is_suspended": False}, "may hold new data"),
    ],
)
def test_used_guest_is_overwritten_only_on_request(run, record, given, reason):
    assert run(record, **given)[0] == f"Guest new {reason}, so it is not overwritten."
    assert run(record, **given, discard_changes=True)[0] == "copy the files"


def test_cancelled_copy_is_saved_as_used_except_in_a_dry_run(run):
    assert run(RECORD, is_suspended=False)[1] == [USED]
    assert run(RECORD, is_suspended=False, dry_run=True)[1] == []
    assert run(RECORD) == ("copy the files", [])


def test_use_of_an_earlier_guest_does_not_count(run):
    earlier = replace(USED, guest=replace(RECORD.guest, hardware_id="other"))

    assert run(earlier)[0] == "copy the files"


@pytest.mark.parametrize(
    ("record", "given", "reason"),
    [
        (None, {"undo": True}, "There is no record"),
        (replace(RECORD, step=Step.STOP_GUEST), {"switch": True}, "An undo was interrupted"),
        (replace(RECORD, step=Step.DONE, request=replace(REQUEST, host="x")), {}, "a copy of x"),
    ],
)
def test_command_that_does_not_fit_the_record_is_refused(run, record, given, reason):
    assert reason in run(record, **given)[0]
