"""A dump with a flaw can be restored, so its offline key has to go into the safe too."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from qlop.cli.prepare import databases
from qlop.model.messages.command_error import CommandError
from tests.builders import NOW


def test_offline_key_is_tried_although_the_dump_is_not_verified(monkeypatch, capsys):
    def fail(*_):
        raise CommandError("The dump is not verified: a FLOAT was rounded.")

    tried = []
    monkeypatch.setattr(databases, "_verifies_recent", lambda *_: False)
    monkeypatch.setattr(databases.dump_tasks, "do", fail)
    monkeypatch.setattr(databases.offline_key, "try_key", lambda *given: tried.append(given[2]))
    settings, dump = SimpleNamespace(socket_file=None), SimpleNamespace(name="lis")

    with pytest.raises(CommandError, match="FLOAT") as caught:
        databases.prove(settings, dump, Path("/root/key"), NOW)

    assert tried == [Path("/root/key")]
    assert "Move /root/key to a safe place" in capsys.readouterr().out
    assert "Run this command again" in caught.value.remedy
