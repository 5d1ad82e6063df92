"""Write the commands that restore a dump without qlop. They are stored in the folder of the dump."""

import shlex
from collections.abc import Iterator
from typing import Final

from qlop.features.dumps.run.mariadb import mariadb_scripts
from qlop.features.dumps.run.mariadb.mariadb_tables import quoted
from qlop.model.features.dumps import DatabaseEngine, StoredDump

RESTORE_SCRIPT: Final = "restore.sh"
_START: Final = f"""\
#!/bin/bash
# Restores this dump without qlop. Run it as root on the database server:
#     bash {RESTORE_SCRIPT} /path/to/offline.key
# It needs age and zstd. It stops if a database already exists.
# To restore only some databases, delete the lines of the others in a copy of this folder.
set -euo pipefail
key=$(realpath -e -- "${{1:?name the key file}}")
cd -- "$(dirname -- "$0")"
sha256sum --check SHA256SUMS
decrypt() {{ age --decrypt --identity "$key" < "$1" | zstd -d; }}
"""
_POSTGRESQL: Final = """\
export PGOPTIONS="${PGOPTIONS-} -c default_transaction_read_only=off"
admin() { runuser -u postgres -- "$@"; }
if [ "$(psql -XAtw -c 'SHOW is_superuser' postgres 2>/dev/null)" = on ]; then admin() { "$@"; }; fi
# If the folder of a tablespace is missing, create it, or add --no-tablespaces here.
load() { admin pg_restore --exit-on-error --dbname=postgres "$@"; }
existing=$(admin psql -XAt -c 'SELECT datname FROM pg_database' postgres)
absent() { if grep -qxF -- "$1" <<< "$existing"; then echo "Database $1 already exists." >&2; exit 1; fi; }
"""
_MARIADB: Final = f"""\
sql() {{ mariadb {shlex.join(mariadb_scripts.CLIENT)} "$@"; }}
sequences() {{ decrypt "$1" | LC_ALL=C sed -n '/^-- Sequence structure /,/^CREATE /p' | sql "$2"; }}
tables() {{ decrypt "$1" | LC_ALL=C sed -E {shlex.quote(mariadb_scripts.TABLES)} | sql "$2"; }}
views() {{ decrypt "$1" | LC_ALL=C sed -E {shlex.quote(mariadb_scripts.VIEWS)} | sql --force "$2"; }}
# This ignores privileges on tables that do not exist.
grant() {{ sed '/^GRANT PROXY ON ..@/d' | {{ sql --force 2>&1 || true; }} | sed -nE '/^ERROR (1054|1146|1305) /d; /^ERROR/p'; }}
own=$(sql -Ne 'SELECT current_user()' | sed 's/@/`@`/; s/.*/`&`.* IDENTIFIED /')
packet=$(sql -Ne 'SELECT @@global.max_allowed_packet')
"""


def restore_commands(dump: StoredDump) -> str:
    """Return a script of bash that restores all accounts and databases of ``dump``."""
    accounts = f"accounts() {{ decrypt {shlex.quote(dump.accounts.name)}; }}"
    steps = _postgresql if dump.engine is DatabaseEngine.POSTGRESQL else _mariadb
    return "\n".join([_START + accounts, *steps(dump), "echo 'The restore has ended.'", ""])


def _postgresql(dump: StoredDump) -> Iterator[str]:
    yield _POSTGRESQL
    yield from (
        f"absent {shlex.quote(one.name)}" for one in dump.databases if one.name != "postgres"
    )
    yield "accounts | admin psql -Xq --dbname=postgres 2>&1 | sed '/already exists/d'"
    for one in dump.databases:
        create = "" if one.name == "postgres" else " --create"  # Each server has this database.
        name = shlex.quote(one.name)
        yield f"decrypt {shlex.quote(one.file.name)} | load{create} || failed+=({name})"
    yield '[ -z "${failed-}" ] || { echo "Incomplete databases: ${failed[*]}" >&2; exit 1; }'


def _mariadb(dump: StoredDump) -> Iterator[str]:
    yield _MARIADB
    for one in dump.databases:
        options = mariadb_scripts.database_options(one.properties, one.comment)
        yield f"sql -e {shlex.quote(f'CREATE DATABASE {quoted(one.name)} {options}')}"
    parts = [shlex.join([one.file.name, f"--database={one.name}"]) for one in dump.databases]
    yield 'accounts | grep -av -- "$own" | grant'
    yield "sql -e 'SET GLOBAL max_allowed_packet = 1073741824'"
    yield from (f"sequences {one}" for one in parts[1:])  # An earlier database may use them.
    yield from (f"tables {one}" for one in parts)
    yield """accounts | grep -a '^GRANT .* ON ' | grep -av -- "$own" | grant"""
    yield from (f"views {one}" for one in parts)
    yield 'sql -e "SET GLOBAL max_allowed_packet = $packet"'
    yield "# Your own account is the last, because it gets the password of the dumped server."
    yield 'accounts | { grep -a -- "$own" || true; } | grant'
