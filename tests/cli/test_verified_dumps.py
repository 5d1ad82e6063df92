"""Without a daemon, the command reads the folder of the dumps itself."""

import json
import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from qlop.cli.recovery.dumps import verified_dumps
from qlop.model.features.dumps import LocalFolder
from qlop.model.messages.command_error import CommandError
from tests import builders as b
from tests.features.dumps.run.test_runner import ACCESS, DUMP

WRITTEN = Path(__file__).parents[1] / "features/dumps/written_by_0_2/mariadb"


@pytest.mark.slow  # starts a process
def test_verified_dumps_are_listed_and_a_missing_folder_is_refused(tmp_path):
    folder, desired = tmp_path / "dumps", b.desired(b.desired_guest())
    dump = replace(DUMP, name="db", to=LocalFolder(path=str(folder)))
    desired = replace(desired, dumps=(dump,), cluster=replace(desired.cluster, name="hospital"))
    settings = SimpleNamespace(guest_ssh=ACCESS.guests, dumps=ACCESS.dumps, journal=tmp_path / "j")
    given = settings, tmp_path / "socket", b.plan_input(desired, b.observed())

    with pytest.raises(CommandError, match="The dumps of db can't be read"):
        verified_dumps.read(*given, are_needed=True)
    shutil.copytree(WRITTEN, folder)
    [failed] = (folder / "hospital/db").iterdir()
    described = json.loads((failed / "dump.json").read_text())
    described["began_at"], described["test"]["problem"] = "2020-01-02T03:04:05Z", ""
    verified = shutil.copytree(failed, failed.with_name("2020-01-02T03-04-05Z"))
    (verified / "dump.json").write_text(json.dumps(described))
    found, newer = verified_dumps.read(*given, are_needed=True)[dump.guest]["db"]

    assert (found.name, f"{found.at:%F %T}") == ("db", "2020-01-02 03:04:05")
    assert (found.problem, newer.problem) == ("", "It is not verified.")
