# The functions of `qlop copy-server` for database servers. They run together with machine.sh.

# ---- Servers and their files ----

# Print the engine, unit, program and data folder of each server. Its unit has the name of a database
# server, or is an argument. Lines with "file" follow: what the server uses outside its data folder.
databases() {
    database_processes | while read -r name id; do
        case $name in
        post*) engine=postgresql ;;
        mariadbd) engine=mariadb ;;
        mysqld) engine=mysql ;;
        *) continue ;;
        esac
        unit=$(unit_of "$id" "$@")
        data=$(links_of "$id" cwd) || continue
        if [ -n "$unit" ] && { [ -e "$data/PG_VERSION" ] || [ -d "$data/mysql" ]; }; then
            echo "$engine $unit $(tr '\0 ' '\n\n' < "/proc/$id/cmdline" | sed -n 1p) $data"
            used_files "$id" "$data" | while read -r path; do
                case $path in "$data"/*) ;; *) echo "file $path" ;; esac
            done
        fi
    done
}

# Print the unit of a process. Arguments: its id, and more units that may run it.
unit_of() {
    id=$1
    shift
    systemctl list-units --plain --no-legend --full --state=active 'postgres*' 'maria*' 'mysql*' "$@" |
        while read -r unit _; do
            if awk -F/ '{ print $NF }' "/proc/$id/cgroup" | grep -qxF "$unit" ||
                [ "$(systemctl show -p MainPID "$unit")" = "MainPID=$id" ]; then
                echo "$unit"
            fi
        done | sed -n 1p
}

# Print the targets of the links in a folder of a process. In a container, only its owner may read them.
links_of() {
    owner=$(awk '$1 == "Uid:" { print $2 }' "/proc/$1/status")
    set -- find "/proc/$1/$2" -maxdepth 1 -type l -printf '%l\n'
    "$@" 2> /dev/null | grep . || runuser -u "$(id -nu "$owner")" -- "$@"
}

# Logs and tablespaces are open files, targets of links, or named in the .isl files of InnoDB.
used_files() {
    {
        links_of "$1" fd
        find "$2" -maxdepth 2 -type l -print -o -name '*.isl' -exec awk 1 {} +
    } | sed -n '/^\//p' | xargs -r -d '\n' readlink -e | sort -u
}

# A clean shutdown deletes the temporary tablespace of InnoDB. Arguments: engine, unit, program, folder.
require_clean_stop() {
    if [ "$1" != postgresql ]; then
        [ -d "$4/mysql" ] && [ ! -e "$4/ibtmp1" ] && return
    elif [ -x "${3%/*}/pg_controldata" ]; then
        "${3%/*}/pg_controldata" "$4" | grep -q 'cluster state: *shut down' && return
    else
        [ -e "$4/PG_VERSION" ] && [ ! -e "$4/postmaster.pid" ] && return
    fi
    fail "Unit $2 has not shut down cleanly, so $4 is not copied. See \`journalctl -u $2\` there." \
        "If the server needs more time to stop, raise its TimeoutStopSec."
}

# ---- Dumps, for a guest with another system ----

as_postgres() {
    runuser -u postgres -- "$@"
}

# Run the SQL from the input. Arguments: engine, and perhaps a database.
sql() {
    if [ "$1" = postgresql ]; then
        as_postgres env "PGDATABASE=${2:-postgres}" PGCLIENTENCODING=UTF8 psql -wXAtq -v ON_ERROR_STOP=1
    else
        mariadb -BNr --default-character-set=utf8mb4 --max-allowed-packet=1G --comments ${2:+"--database=$2"}
    fi
}

of_users="NOT IN ('information_schema', 'mysql', 'performance_schema', 'sys')"

database_names() {
    if [ "$1" = postgresql ]; then
        own=$(row_counts postgresql postgres)
        echo "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate
            AND (datname <> 'postgres' OR ${own:+NOT} false) ORDER BY 1;"
    else
        echo "SELECT schema_name FROM information_schema.schemata WHERE schema_name $of_users ORDER BY 1;"
    fi | sql "$1"
}

# Print the number of rows and the name of each table. Arguments: engine, database.
row_counts() {
    if [ "$1" = postgresql ]; then
        tables="SELECT format('SELECT count(*) || %L FROM ONLY %I.%I;', ' ' || nspname || '.' || relname, nspname, relname)
            FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
            WHERE relkind = 'r' AND nspname !~ '^pg_' AND nspname <> 'information_schema' AND c.oid NOT IN
            (SELECT objid FROM pg_depend WHERE classid = 'pg_class'::regclass AND deptype = 'e');"
    else
        tables="SELECT concat('SELECT concat(count(*), ', quote(concat(' ', table_name)), ') FROM \`',
            replace(table_name, '\`', '\`\`'), '\`;') FROM information_schema.tables
            WHERE table_schema = database() AND table_type IN ('BASE TABLE', 'SYSTEM VERSIONED');"
    fi
    counts=$(printf '%s\n' "$tables" | sql "$@")
    printf '%s\n' "$counts" | sql "$@"
}

# The dump program can't write the history of tables that are versioned by transaction.
can_dump_history() {
    mariadb-dump --help | grep -q dump-history && [ -z "$(echo "SELECT 1 FROM information_schema.columns
        WHERE generation_expression = 'ROW START' AND data_type = 'bigint';" | sql mariadb)" ]
}

# Print what a dump of MariaDB does not keep.
dump_losses() {
    echo "SELECT concat_ws('.', 'float', table_schema, table_name, column_name) FROM information_schema.columns
        JOIN information_schema.tables USING (table_schema, table_name) WHERE table_type <> 'VIEW'
        AND data_type = 'float' AND numeric_scale IS NULL AND table_schema $of_users;" | sql mariadb
    invalid=$(sql mariadb << END
SELECT concat('SELECT ', quote(concat_ws('.', 'bytes', table_schema, table_name, column_name)),
    ' FROM \`', replace(table_schema, '\`', '\`\`'), '\`.\`', replace(table_name, '\`', '\`\`'), '\` WHERE BINARY ',
    @c := concat('\`', replace(column_name, '\`', '\`\`'), '\`'), ' <> BINARY convert(convert(', @c,
    ' USING utf8mb4) USING ', character_set_name, ') LIMIT 1;')
FROM information_schema.columns JOIN information_schema.tables USING (table_schema, table_name)
WHERE table_type <> 'VIEW' AND character_set_name NOT RLIKE '^(utf8|latin1|binary)' AND table_schema $of_users;
END
    )
    printf '%s\n' "$invalid" | sql mariadb
    can_dump_history || echo "SELECT concat_ws('.', 'history', table_schema, table_name)
        FROM information_schema.tables WHERE table_type = 'SYSTEM VERSIONED';" | sql mariadb
}

# Print the settings that an application may depend on. No dump contains them.
settings() {
    if [ "$1" = postgresql ]; then
        echo "SELECT name || '=' || current_setting(name) FROM pg_settings WHERE name IN ('TimeZone',
            'DateStyle', 'archive_mode', 'listen_addresses', 'max_connections', 'max_locks_per_transaction',
            'max_prepared_transactions', 'port', 'shared_buffers', 'shared_preload_libraries', 'ssl', 'wal_level');"
    else
        echo "SELECT concat(lower(variable_name), '=', variable_value) FROM information_schema.global_variables
            WHERE variable_name IN ('bind_address', 'character_set_server', 'event_scheduler',
            'innodb_buffer_pool_size', 'log_bin', 'lower_case_table_names', 'max_allowed_packet',
            'max_connections', 'port', 'sql_mode', 'system_time_zone', 'time_zone', 'tx_isolation');"
    fi | sql "$1"
}

# Fail if a definition of MariaDB can't be dumped, such as a view of a dropped table.
try_dump() {
    mariadb-dump --no-data --single-transaction --routines --events --no-tablespaces --databases -- "$@" > /dev/null
}

# Print the folders that tables name. The guest needs them too.
tablespaces() {
    if [ "$1" = postgresql ]; then
        echo "SELECT pg_tablespace_location(oid) FROM pg_tablespace;"
    else
        echo "SELECT DISTINCT regexp_substr(create_options, '(?<=DATA DIRECTORY=.)/[^'']+')
            FROM information_schema.tables WHERE table_schema $of_users;"
    fi | sql "$1" | sed -n '/^\//p'
}

make_tablespaces() {
    owner=mysql
    [ "$1" != postgresql ] || owner=postgres
    shift
    for path; do
        [ -d "$path" ] || install -d -m 700 -o $owner -g $owner "$path"
    done
}

# Write the accounts and settings. With "first", root's password is left out: qlop must still log in.
dump_accounts() {
    if [ "$1" = postgresql ]; then
        as_postgres pg_dumpall --no-password --globals-only
    elif [ "$2" = first ]; then
        accounts=$(mariadb-dump --system=users,plugins,udfs,servers --insert-ignore)
        printf '%s\n' "$accounts" | grep -vF '`root`@`localhost`'
        mariadb-dump --system=timezones --replace
    else
        mariadb-dump --system=users,plugins,udfs,servers --insert-ignore
    fi
}

# Continue after errors, such as accounts that exist. They are printed as errors.
load_accounts() {
    if [ "$1" = postgresql ]; then as_postgres psql -wXq; else mariadb --batch --force; fi > /dev/null
}

# Arguments: engine, and one database of PostgreSQL or all of MariaDB, whose views can use each other.
dump_databases() {
    if [ "$1" = postgresql ]; then
        as_postgres env "PGDATABASE=$2" pg_dump --no-password --format=custom --compress=0
    else
        shift
        mariadb-dump --single-transaction --routines --events --no-tablespaces --add-drop-database \
            --skip-add-locks --max-allowed-packet=1G --default-character-set=utf8mb4 \
            $(! can_dump_history || echo --dump-history) --databases -- "$@"
    fi
}

load_databases() {
    if [ "$1" = postgresql ]; then
        as_postgres pg_restore --no-password --create --clean --if-exists --exit-on-error --dbname=template1
    else
        # A dump has whole rows in one statement, and they can be larger than any that was sent.
        packet=$(echo "SELECT @@global.max_allowed_packet; SET GLOBAL max_allowed_packet = 1073741824;" | sql mariadb)
        trap 'echo "SET GLOBAL max_allowed_packet = $packet;" | sql mariadb' EXIT
        sql mariadb
    fi
}
