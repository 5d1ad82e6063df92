"""A database in use, its verified dump, and clients that write to it."""

import contextlib
import itertools
import shutil
import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from pathlib import Path

from qlop.features.dumps.run import swap
from qlop.features.dumps.run.job import Access, Job, Restore
from qlop.features.dumps.run.load_record import LoadRecord
from qlop.model.features.dumps import LocalFolder, RestoreRequest, StoredDump
from tests.e2e.served import wait_until
from tests.features.dumps import site
from tests.features.dumps.plan.test_due import NIGHTLY
from tests.features.dumps.servers import Server
from tests.features.dumps.site import OFFLINE_KEY, RECIPIENTS, Pair
from tests.features.dumps.test_dumps import names
from tests.features.dumps.test_worker import guest_of
from tests.features.dumps.zoo import steps

TABLES = """
CREATE TABLE reg (no int PRIMARY KEY); CREATE TABLE audit (no int); CREATE TABLE queue (a int);
CREATE VIEW highest AS SELECT max(no) FROM reg;
"""


TRIGGER = {
    "postgresql": """
        CREATE FUNCTION noted() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO audit VALUES (NEW.no); RETURN NEW; END';
        CREATE TRIGGER noted AFTER INSERT ON reg FOR EACH ROW EXECUTE FUNCTION noted();
    """,
    "mariadb": "CREATE TRIGGER noted AFTER INSERT ON reg FOR EACH ROW INSERT audit VALUES (NEW.no);",
}


NEWER = {
    "postgresql": """
        CREATE ROLE report LOGIN; GRANT SELECT ON reg TO report; CREATE ROLE unrelated LOGIN;
        ALTER DATABASE ward SET app.site = 'a'; SET app.site = 'a'; CREATE EXTENSION citext;
        ALTER DATABASE ward SET statement_timeout = '1h';
        CREATE MATERIALIZED VIEW here AS SELECT current_setting('app.site');
    """,
    "mariadb": """
        CREATE USER report@localhost IDENTIFIED BY 'x'; GRANT SELECT ON reg TO report@localhost;
        CREATE TABLE scans AS SELECT repeat(x'00', {scan_mib} * 1024 * 1024) image;
    """,
}
"""What only the dump has."""


def fill(server: Server, number: int) -> None:
    latin1 = " CHARACTER SET latin1" if server.engine == "mariadb" else ""
    server.sql(f"CREATE DATABASE ward{latin1}")
    server.sql(f"{TABLES}{TRIGGER[server.engine]} INSERT INTO reg VALUES ({number})", "ward")


def numbers(server: Server, database: str = "ward", table: str = "reg") -> set[int]:
    return {int(one) for one in server.sql(f"SELECT no FROM {table}", database).split()}


def beside(server: Server) -> list[str]:
    return [one for one in names(server) if swap.is_side_name(one)]


@dataclass(frozen=True)
class Ward:
    """The dump has row 1. The database in use has row 2."""

    pair: Pair
    root: Path
    dump: StoredDump

    @property
    def live(self) -> Server:
        return self.pair.test.server

    def restore(self, dump: StoredDump | None = None, name: str = "ward", **options) -> str:
        dump = dump or self.dump
        return self.pair.test.using(
            lambda server: site.restorer(self.root, dump, server).restore(
                [(dump.databases[0], name)], replace=True, **options
            )
        )

    def job(self, folder: Path, record: LoadRecord) -> Job:
        """Return the job for an ordered dump, with only the offline key."""
        key = folder / "offline.key"
        key.write_text(OFFLINE_KEY)
        key.chmod(0o600)
        request = RestoreRequest(
            dump="db",
            began_at=self.dump.began_at,
            into="lis-db",
            databases=(("ward", "ward"),),
            replace=True,
        )
        guest = guest_of(self.pair.test.node)
        return Job(
            cluster="hospital",
            dump=replace(
                NIGHTLY,
                name="db",
                engine=self.dump.engine,
                to=LocalFolder(path=str(self.root)),
                test_recipient=RECIPIENTS[0],
                offline_recipient=RECIPIENTS[1],
            ),
            access=Access(
                key_file=key, sftp_key_file=key, sftp_known_hosts=key, lock_file=folder / "lock"
            ),
            steps=(
                Restore(
                    request=request, guest=guest, record=record, ordered_at=self.dump.ended_at
                ),
            ),
        )


@contextlib.contextmanager
def clients(server: Server) -> Iterator[set[int]]:
    """Let clients insert, alter and truncate. Yield the rows that the server has confirmed."""
    ended, confirmed, following = threading.Event(), set[int](), itertools.count(100)

    def work(change: str) -> None:
        while not ended.wait(2 * site.PAUSE_S):
            number = next(following)
            with contextlib.suppress(AssertionError):  # The client was kept out.
                server.sql(f"{change.format(number)}; INSERT INTO reg VALUES ({number})", "ward")
                confirmed.add(number)

    changes = ("SELECT 1", "TRUNCATE queue", "ALTER TABLE queue ALTER a SET DEFAULT {}")
    threads = [threading.Thread(target=work, args=(one,)) for one in changes]
    for one in threads:
        one.start()
    try:
        wait_until(lambda: len(confirmed) > 3)
        yield confirmed
        before = len(confirmed)
        wait_until(lambda: len(confirmed) > before + 3)
    finally:
        ended.set()
        for one in threads:
            one.join()


def own_dump(ward: Ward, root: Path, script: str) -> Callable[[], object]:
    """Change the database in use, and verify a dump of it. Return what replaces it by this dump."""
    ward.live.sql(script, "ward")
    pair = Pair(source=ward.pair.test, test=ward.pair.test)
    dump = pair.take(root, "ward")
    assert pair.verify(root, dump) == ""
    return lambda: steps.restore(pair.test, root, replace(dump, test=ward.dump.test), replace=True)


def other_disk(server: Server) -> Path:
    folder = server.folder / "big"
    folder.mkdir()
    shutil.chown(folder, server.folder.owner())
    return folder


def taken(ward: Ward, root: Path, script: str, *others: str) -> Ward:
    """Change the database in use, and dump it."""
    ward.live.sql(script, "ward")
    dump = Pair(source=ward.pair.test, test=ward.pair.test).take(root, *others, "ward")
    return Ward(ward.pair, root, replace(dump, test=ward.dump.test))
