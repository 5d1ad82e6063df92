"""A copy that is killed at the end of each step repeats this step, on real machines."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_copy import ServerCopy
from qlop.moving_in.server_record import Step
from tests.moving_in import old_server, schemas
from tests.moving_in.move import REQUEST, Move, forward, unhealthy
from tests.moving_in.old_server import NEW, OLD, await_answer, is_active

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(900)]  # boots machines


def test_dumps_and_undo_continue_after_a_kill_in_each_step(move: Move) -> None:
    for machine in (move.old, move.new):
        old_server.add_mariadb(machine)
        old_server.add_postgresql(machine)
    schemas.fill_mariadb(move.old)
    schemas.fill_postgresql(move.old)
    move.new.sh("mariadb -e 'CREATE DATABASE lis'")
    before, move.kills = old_server.state(move.old), set(Step)
    with pytest.raises(CopyError, match="holds data, so nothing is copied: database lis"):
        move.check(REQUEST)
    move.new.sh("mariadb -e 'DROP DATABASE lis'")
    move.check(REQUEST)
    assert "rounds FLOAT values to six digits: lis.result.value." in move.said[-1]

    move.run(forward)
    assert schemas.seen_in_mariadb(move.new) == schemas.IN_MARIADB.replace("1234567", "1234570")
    assert schemas.seen_in_postgresql(move.new) == schemas.IN_POSTGRESQL
    assert "Database lis: 11 rows, as on the source." in move.said
    assert "not copied" not in "".join(move.said)
    assert move.new.read("/srv/simrs/scan") == "scan"

    move.run(ServerCopy.undo)
    await_answer(OLD, "metal")
    assert old_server.state(move.old) == before
    assert move.kills == {Step.REBOOT_GUEST}


def test_settings_owners_and_views_are_checked_before_the_switch(move: Move) -> None:
    for machine in (move.old, move.new):
        old_server.add_mariadb(machine)
    move.old.sh(
        "mariadb -e 'SET GLOBAL max_allowed_packet = 67108864, event_scheduler = ON'; mariadb",
        stdin=b"CREATE DATABASE lis; USE lis; CREATE TABLE scan (a longblob, b text CHARSET ascii);"
        b"INSERT INTO scan VALUES (repeat('x', 17 * 1024 * 1024), _binary x'b567');"
        b"CREATE TABLE old (a int); CREATE VIEW stale AS SELECT * FROM old; DROP TABLE old",
    )
    move.old.sh(
        "useradd -u 4321 app; cd /srv/simrs; mkdir lost+found; echo x > lost+found/bag;"
        " truncate -s 64M holes; chown app: scan"
    )
    move.new.sh("useradd -u 4321 other")
    request = replace(REQUEST, spare_address="")

    with pytest.raises(CopyError, match=r"lis\.stale"):
        move.check(request)
    move.old.sh("mariadb -e 'DROP VIEW lis.stale'")
    with pytest.raises(CopyError, match=r"user app, .* would belong to other") as caught:
        move.check(request)
    for text in str(caught.value).splitlines():
        move.new.sh(text.partition("Run in the guest: ")[2])
    move.check(request)
    assert [text.partition(" of mariadb")[0] for text in move.said[:-1]] == [
        "Setting event_scheduler",
        "Setting max_allowed_packet",
    ]
    assert "invalid in their character set: lis.scan.b." in move.said[-1]

    move.run(forward)
    seen = "mariadb -Ne 'SELECT length(a), @@max_allowed_packet FROM lis.scan'"
    assert move.new.sh(seen).split() == [str(17 * 2**20), str(16 * 2**20)]
    files = "cd /srv/simrs; stat -c %U:%G scan; stat -c '%s %b' holes; cat lost+found/bag"
    assert move.new.sh(files) == f"app:app\n{64 * 2**20} 0\nx\n"


def test_data_of_a_guest_in_service_is_never_given_up_without_a_person(move: Move) -> None:
    move.check(replace(REQUEST, spare_address=""))
    checked, move.record = move.record, replace(move.record, mounts=("/srv/pacs",))
    with pytest.raises(CopyError, match="/srv/pacs is no longer mounted"):
        move.run(forward)
    move.record = checked
    move.run(forward)
    done = move.record
    old_server.answer(NEW, "/admit")

    move.record = replace(done, step=Step.LAST_ROUND, is_used=False)  # From a backup of qlop.
    with pytest.raises(CopyError, match="out of date"):
        move.run(forward)
    move.record = replace(done, step=Step.SWITCH)  # Killed yesterday, while it watched the health.
    with pytest.raises(CopyError, match=r"^unhealthy$"):
        move.run(lambda copy: copy.switch(unhealthy, timedelta()))
    move.new.sh("systemctl stop ssh")
    with pytest.raises(CopyError, match="may still be in service"):
        move.run(ServerCopy.undo)
    assert not is_active(move.old, "simrs")
    assert move.new.read("/srv/simrs/admissions") == "simrs\n"

    move.is_guest_off = True
    move.run(ServerCopy.undo)
    await_answer(OLD, "metal")
