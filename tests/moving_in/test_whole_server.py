"""A whole server moves with the stopped files of its databases, and with all its file systems."""

import json
import subprocess
from dataclasses import replace

import pytest
from pydantic import TypeAdapter

from pvesim.real.machine import Machine
from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_copy import ServerCopy
from qlop.moving_in.server_record import ServerRecord, Step
from tests.moving_in import old_server, schemas
from tests.moving_in.move import REQUEST, Move, forward
from tests.moving_in.old_server import OLD, SAME_ON_BOTH, await_answer, is_active

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(900)]  # boots machines

LEFT_OUT = (*SAME_ON_BOTH, "/usr/bin", "/opt/simrs.py")
WHOLE = replace(
    REQUEST, paths=("/",), excluded=(*LEFT_OUT, "/mnt/data", "*.MYD"), spare_address=""
)
"""The last two patterns match files of databases, which are copied nevertheless."""


async def copy_files(copy: ServerCopy) -> None:
    await copy.copy_files(1000)


def test_databases_arrive_unchanged_after_a_kill_in_each_step(move: Move) -> None:
    old_server.add_mariadb(move.old)
    old_server.add_postgresql(move.old)
    schemas.fill_mariadb(move.old)
    schemas.fill_postgresql(move.old)
    move.check(replace(WHOLE, units=("mariadb.service", "simrs.service")))
    assert [one.paths for one in move.record.databases] == [
        ("/srv/db", "/mnt/data/innodb/lis/result.ibd"),
        ("/srv/pg", "/mnt/data/pg"),
    ]

    move.old.write("/srv/db/mapped", "old")
    move.run(copy_files)
    move.old.sh("cd /srv/db; echo -n new > new; touch -r mapped new; mv new mapped")
    move.kills = set(Step) - {Step.COPY_FILES, Step.ADD_SPARE_ADDRESS}
    move.run(forward)

    assert schemas.seen_in_mariadb(move.new) == schemas.IN_MARIADB
    assert schemas.seen_in_postgresql(move.new) == schemas.IN_POSTGRESQL
    assert move.new.read("/srv/db/mapped") == "new"
    move.new.sh("mariadb -e 'DROP DATABASE billing'")

    move.run(ServerCopy.undo)
    assert schemas.seen_in_mariadb(move.old) == schemas.IN_MARIADB
    assert schemas.seen_in_postgresql(move.old) == schemas.IN_POSTGRESQL
    assert not is_active(move.new, "mariadb")
    assert move.kills == set()


@pytest.mark.parametrize("engine", ["mariadb", "postgresql"])
@pytest.mark.alternative("engine")
def test_server_that_does_not_stop_cleanly_is_not_copied(move: Move, engine: str) -> None:
    getattr(old_server, f"add_{engine}")(move.old)
    move.old.sh(
        f"cd /etc/systemd/system; systemctl disable --now {engine}; mv {engine}.service lamp.service;"
        " echo KillSignal=SIGKILL >> lamp.service; systemctl start lamp"
    )
    move.check(replace(WHOLE, units=("simrs.service", "lamp.service")))

    with pytest.raises(CopyError, match=r"undone. .*lamp.service has not shut down cleanly"):
        move.run(forward)

    await_answer(OLD, "metal")
    assert is_active(move.old, "lamp")


def test_switch_that_began_with_dumps_continues_with_the_files(move: Move) -> None:
    old_server.add_mariadb(move.old)
    schemas.fill_mariadb(move.old)
    move.check(replace(WHOLE, excluded=LEFT_OUT))
    move.run(copy_files)
    move.new.sh("rm -r /srv/db/lis /mnt/data")  # The dump was interrupted.
    form = TypeAdapter(ServerRecord)
    saved = json.loads(form.dump_json(move.record)) | {
        "step": "copy databases",
        "databases": [
            {"engine": "mariadb", "unit": "mariadb.service", "program": "x", "folder": "/srv/db"}
        ],
    }
    move.record = form.validate_json(json.dumps(saved))

    move.run(forward)

    assert schemas.seen_in_mariadb(move.new) == schemas.IN_MARIADB
    assert not is_active(move.old, "mariadb")


def mount_memory(machine: Machine, folder: str) -> None:
    machine.sh(f"mkdir -p {folder}")
    mount = ("mount", "--no-mtab", "-t", "tmpfs", "none", folder)
    subprocess.run(["nsenter", f"--target={machine.pid}", "--mount", *mount], check=True)


def test_no_file_system_is_left_out_without_a_word(move: Move) -> None:
    # Like a subvolume of btrfs, /srv/pacs is another device, and findmnt does not list it.
    mount_memory(move.old, "/srv/pacs")
    hide = '#!/bin/sh\n/usr/bin/findmnt "$@" | grep -v pacs\n'
    move.old.write("/usr/local/bin/findmnt", hide, mode=0o755)
    mount_memory(move.old, "/srv/cache")
    mount_memory(move.new, "/srv/own")
    for name in ("pacs", "cache", "own"):
        move.old.write(f"/srv/{name}/file", name)
    request = replace(REQUEST, spare_address="")

    with pytest.raises(CopyError, match="/srv/own is a tmpfs mount in the guest, but has files"):
        move.check(request)
    move.old.sh("rm -r /srv/own")
    move.check(request)
    move.run(copy_files)

    assert move.said[0].startswith("Not copied: /srv/cache (tmpfs).")
    assert move.new.sh("cd /srv; ls; ls */file") == "cache\nown\npacs\nsimrs\npacs/file\n"
