"""Real PostgreSQL, MariaDB and MySQL servers of an unprivileged user, in folders that are removed.

The user of the tests logs in as the page on dumps says: by the name of the user, with the same
privileges.
"""

import atexit
import contextlib
import functools
import getpass
import os
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from tests.e2e.served import wait_until

USER = getpass.getuser()
_OWNER = "nobody" if os.getuid() == 0 else USER
"""Neither server runs as root."""
ADMIN = "admin"
LOG_SIZE = "--innodb-log-file-size=8M"

READ_ONLY = {
    "postgresql": f'GRANT pg_read_all_data TO "{USER}"',
    "mariadb": f"GRANT SELECT, SHOW VIEW, TRIGGER, EVENT, EXECUTE ON *.* TO '{USER}'@localhost",
}
"""What the account needs where databases are dumped."""
ALL = {
    "postgresql": f'ALTER ROLE "{USER}" SUPERUSER',
    "mariadb": f"GRANT ALL ON *.* TO '{USER}'@localhost WITH GRANT OPTION",
}
"""What it needs in the test guest."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Server:
    """A running server, with what its clients need to find it."""

    engine: str
    folder: Path
    environment: Mapping[str, str]
    process: subprocess.Popen[bytes]
    path: str = "/usr/bin:/bin"
    """The programs of its guest."""

    def sql(self, script: str, database: str = "") -> str:
        """Run a script as the administrator, and return what it prints."""
        if self.engine == "postgresql":
            command = [
                shutil.which("psql", path=self.path) or "psql",
                "-XAtq",
                "-v",
                "ON_ERROR_STOP=1",
                "-U",
                ADMIN,
                database or "postgres",
            ]
        else:
            client = f"{self.path}/mysql" if self.engine == "mysql" else "mariadb"
            command = [client, "-BN", "-u", ADMIN, *([database] if database else [])]
        done = subprocess.run(
            command, input=script, env=os.environ | dict(self.environment),
            capture_output=True, text=True, check=False,
        )  # fmt: skip
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    @contextlib.contextmanager
    def wanting_another_password(self) -> Iterator[None]:
        """Give the account of the tests a password, and a wrong one to its clients."""
        if self.engine == "postgresql":
            rules, passwords = self.folder / "data" / "pg_hba.conf", self.folder / "pgpass"
            before = rules.read_text()
            rules.write_text(before.replace("all all peer", "all all scram-sha-256"))
            self.sql(f"ALTER ROLE \"{USER}\" PASSWORD 'right'; SELECT pg_reload_conf()")
            passwords.write_text("*:*:*:*:wrong\n")
            passwords.chmod(0o600)
            try:
                yield
            finally:
                rules.write_text(before)
                passwords.unlink()
                self.sql("SELECT pg_reload_conf()")
            return
        settings, account = self.folder / "my.cnf", f"'{USER}'@localhost IDENTIFIED"
        before = settings.read_text()
        self.sql(f"ALTER USER {account} BY 'right'")
        settings.write_text(f"{before}[client-mariadb]\npassword=wrong\n")
        try:
            yield
        finally:
            settings.write_text(before)
            self.sql(f"ALTER USER {account} VIA unix_socket")

    @contextlib.contextmanager
    def hanging(self) -> Iterator[None]:
        """Let the server accept connections and answer nothing."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)


@contextlib.contextmanager
def _folder() -> Iterator[Path]:
    """Give a folder that the server owns and every user can enter, as its socket is there.

    It is in memory where that is possible: on a busy disk a new server takes ten times as long.
    """
    memory = Path("/dev/shm")
    place = memory if os.access(memory, os.W_OK) else None
    folder = Path(tempfile.mkdtemp(prefix="qlop-db-", dir=place))
    owner = pwd.getpwnam(_OWNER)
    os.chown(folder, owner.pw_uid, owner.pw_gid)
    folder.chmod(0o755)
    try:
        yield folder
    finally:
        shutil.rmtree(folder, ignore_errors=True)


@functools.cache
def _installed(*command: str, user: str = _OWNER) -> Path:
    """Return the folder ``data`` that a command creates, once for each process.

    A copy of it takes a twentieth of the time. ``{}`` in the command is the folder above.
    """
    kept = contextlib.ExitStack()
    atexit.register(kept.close)
    folder = kept.enter_context(_folder())
    words = [one.format(folder) for one in command]
    done = subprocess.run(words, user=user, cwd="/", capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return folder / "data"


def _copy(data: Path, folder: Path) -> None:
    subprocess.run(["cp", "-a", data, folder], check=True)


@contextlib.contextmanager
def _running(
    command: list[str], log: Path, user: str = _OWNER, end: int = signal.SIGQUIT
) -> Iterator[subprocess.Popen[bytes]]:
    with (
        log.open("wb") as said,
        subprocess.Popen(
            command, user=user, stdin=subprocess.DEVNULL, stdout=said, stderr=said, cwd="/"
        ) as process,
    ):
        try:
            yield process
        finally:
            process.send_signal(end)  # At once, but without leaving shared memory.


@contextlib.contextmanager
def postgresql(privileges: Mapping[str, str]) -> Iterator[Server]:
    """Run PostgreSQL with the newest version that is installed."""
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"), key=lambda one: int(one.parts[-2]))
    with _folder() as folder:
        data = folder / "data"
        new = _installed(
            str(programs / "initdb"), "-D", "{}/data", "-U", ADMIN, "-A", "peer", "--no-sync",
            "-E", "UTF8", "--locale=C.UTF-8",
        )  # fmt: skip
        _copy(new, folder)
        (data / "pg_hba.conf").write_text(f"local all {ADMIN} trust\nlocal all all peer\n")
        options = {
            "listen_addresses": "", "unix_socket_directories": str(folder), "port": "5432",
            "fsync": "off", "max_connections": "30", "wal_level": "logical",
        }  # fmt: skip
        command = [str(programs / "postgres"), "-D", str(data)]
        command += [text for name, value in options.items() for text in ("-c", f"{name}={value}")]
        with _running(command, folder / "log") as process:
            server = Server(
                engine="postgresql",
                folder=folder,
                environment={
                    "PGHOST": str(folder),
                    "PGPORT": "5432",
                    "PGPASSFILE": str(folder / "pgpass"),
                },
                process=process,
                # Debian's programs in /usr/bin start these through Perl, which takes four times as long.
                path=f"{programs}:/usr/bin:/bin",
            )
            ready = [str(programs / "pg_isready"), "-q", "-h", str(folder)]
            wait_until(lambda: subprocess.run(ready, check=False).returncode == 0)
            server.sql(f'CREATE ROLE "{USER}" LOGIN; {privileges["postgresql"]}')
            yield server


@contextlib.contextmanager
def mariadb(privileges: Mapping[str, str], *options: str) -> Iterator[Server]:
    """Run MariaDB."""
    with _folder() as folder:
        data, socket = folder / "data", folder / "socket"
        temporary = f"--tmpdir={folder}"  # A starting server deletes all temporary tables in it.
        new = _installed(
            "mariadb-install-db", "--no-defaults", "--datadir={}/data", "--skip-test-db", LOG_SIZE,
            "--skip-name-resolve", "--auth-root-authentication-method=normal", "--tmpdir={}",
        )  # fmt: skip
        _copy(new, folder)
        (folder / "my.cnf").write_text(f"[client]\nsocket={socket}\n")
        (folder / "start.sql").write_text(
            f"CREATE USER {ADMIN}@localhost;\n"
            f"GRANT ALL ON *.* TO {ADMIN}@localhost WITH GRANT OPTION;\n"
            f"CREATE OR REPLACE USER '{USER}'@localhost IDENTIFIED VIA unix_socket;\n"
            f"{privileges['mariadb']};\n"
        )
        command = [
            shutil.which("mariadbd", path="/usr/sbin:/usr/bin") or "mariadbd", "--no-defaults",
            f"--datadir={data}", f"--socket={socket}", "--skip-networking",
            f"--pid-file={folder}/pid", f"--init-file={folder}/start.sql",
            "--innodb-flush-log-at-trx-commit=0", LOG_SIZE, temporary, *options,
        ]  # fmt: skip
        with _running(command, folder / "log") as process:
            ready = ["mariadb", "-u", ADMIN, "-e", "SELECT 1"]
            environment = {"MYSQL_HOME": str(folder)}
            wait_until(lambda: _succeeds(ready, environment), why=lambda: _end_of(folder / "log"))
            yield Server(engine="mariadb", folder=folder, environment=environment, process=process)


def mysql_prefix() -> Path | None:
    """Return where MySQL is installed, None if ``scripts/install-mysql`` has found no way."""
    own = Path(sys.prefix, "mysql")
    given = os.environ.get("QLOP_TEST_MYSQL")
    if given == "mariadb":
        return None
    return Path(given) if given else own if (own / ".setup").exists() else None


@contextlib.contextmanager
def mysql(privileges: Mapping[str, str], prefix: Path | None) -> Iterator[Server]:
    """Run the MySQL in ``prefix``, or else MariaDB. The guest has only `mysql` and `mysqldump`."""
    with _mysqld(privileges, prefix) if prefix else mariadb(privileges) as server:
        programs = server.folder / "bin"
        programs.mkdir()
        for one in Path("/usr/bin").iterdir():
            if not one.name.startswith(("maria", "mysql", "psql")):
                (programs / one.name).symlink_to(one)
        for name, other in (("mysql", "mariadb"), ("mysqldump", "mariadb-dump")):
            (programs / name).symlink_to(prefix / "bin" / name if prefix else f"/usr/bin/{other}")
        yield replace(server, engine="mysql", path=str(programs))


@contextlib.contextmanager
def _mysqld(privileges: Mapping[str, str], prefix: Path) -> Iterator[Server]:
    """Run MySQL with a binary log and GTIDs.

    It stays with the user of the tests, because no other user may be able to reach its prefix.
    """
    with _folder() as folder:
        socket, log = folder / "socket", folder / "log"
        command = [
            shutil.which("mysqld", path=f"{prefix}/bin:{prefix}/sbin") or "mysqld", "--no-defaults",
            f"--user={USER}", LOG_SIZE,
            "--innodb-flush-log-at-trx-commit=0", "--performance-schema=OFF", "--loose-mysqlx=OFF",
            "--loose-auto-generate-certs=OFF", "--loose-sha256-password-auto-generate-rsa-keys=OFF",
            "--loose-caching-sha2-password-auto-generate-rsa-keys=OFF", "--secure-file-priv=NULL",
        ]  # fmt: skip
        # The 5.7 of conda-forge does not find its messages, and its client misses an empty error.
        command += [
            f"--lc-messages-dir={one.parents[1]}"
            for one in prefix.glob("share/*/english/errmsg.sys")
        ]
        new = _installed(
            *command, "--datadir={}/data", "--tmpdir={}", "--initialize-insecure", user=USER
        )
        _copy(new, folder)
        (folder / "data/auto.cnf").unlink()  # Each server needs its own UUID for its GTIDs.
        (folder / "my.cnf").write_text(f"[client]\nsocket={socket}\n")
        (folder / "start.sql").write_text(
            f"CREATE USER {ADMIN}@localhost;\n"
            f"GRANT ALL ON *.* TO {ADMIN}@localhost WITH GRANT OPTION;\n"
            f"DROP USER IF EXISTS '{USER}'@localhost;\nCREATE USER '{USER}'@localhost;\n"
            f"{privileges['mariadb']};\n"
        )
        command += [
            f"--socket={socket}", "--skip-networking", f"--pid-file={folder}/pid", "--server-id=1",
            f"--init-file={folder}/start.sql", "--log-bin=binlog", "--gtid-mode=ON",
            "--enforce-gtid-consistency", f"--datadir={folder}/data", f"--tmpdir={folder}",
        ]  # fmt: skip
        with _running(command, log, USER, signal.SIGKILL) as process:
            ready = [f"{prefix}/bin/mysql", "-e", "SELECT 1"]
            environment = {"MYSQL_HOME": str(folder)}
            wait_until(lambda: _succeeds(ready, environment), why=lambda: _end_of(log))
            yield Server(engine="mysql", folder=folder, environment=environment, process=process)


def _end_of(log: Path) -> str:
    return log.read_text()[-2000:]


def _succeeds(command: list[str], environment: Mapping[str, str]) -> bool:
    given = os.environ | dict(environment)
    return subprocess.run(command, env=given, capture_output=True, check=False).returncode == 0
