# Runs as root in a guest, for `qlop prepare dump`. Each step can be repeated.
# The arguments are the MAC addresses of the guest, a function of this file, and its arguments.
# qlop defines apt_get and wait_for_first_boot before this text.

export HOME=/root LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
cd / || exit

fail() {
    echo "$*" >&2
    exit 1
}

has() {
    command -v "$1" > /dev/null
}

postgresql() {
    echo "$1" | su -s /bin/sh -c 'psql -XAtqw -F " " -v ON_ERROR_STOP=1' postgres
}

# Old servers of Debian and Ubuntu have the password of an administrator in debian.cnf.
mysql_family() {
    client=$(command -v mariadb || command -v mysql)
    set -- -BN -e "$1"
    if ! "$client" -e 'SELECT 1' > /dev/null 2>&1 && test -f /etc/mysql/debian.cnf; then
        set -- --defaults-extra-file=/etc/mysql/debian.cnf "$@"
    fi
    "$client" "$@"
}

report() {
    if answer=$("$1" "$2" 2>&1); then
        echo "$1 $(echo "$answer" | tail -n 1)"
    else
        echo "refused $(echo "$answer" | tr '\n' ' ')"
    fi
}

inspect() {
    test -f /etc/os-release && (. /etc/os-release && echo "system $ID-$VERSION_ID")
    cat /etc/ssh/ssh_host_*_key.pub 2> /dev/null | sed 's/^/host_key /'
    if has mariadb || has mysql; then
        report mysql_family "SELECT version(), coalesce(sum(data_length + index_length), 0)
            FROM information_schema.tables"
    fi
    if has psql && id postgres > /dev/null 2>&1; then
        report postgresql "SELECT split_part(current_setting('server_version'), ' ', 1),
            sum(pg_database_size(oid)), string_agg(DISTINCT datcollate || ' ' || datctype, ' ')
            FROM pg_database"
    fi
}

install_packages() {
    if has apt-get; then
        wait_for_first_boot
        export DEBIAN_FRONTEND=noninteractive
        apt_get -q update > /dev/null # Old servers often have a source that is gone.
        apt_get -q -y --no-remove install "$@" > /dev/null
    else
        "$(command -v dnf || echo yum)" -q -y install "$@" > /dev/null
    fi || fail "Install these packages in the guest: $*"
}

# add_login USER KEY OPTIONS REPLACE
# Unless REPLACE is empty, the new line takes the place of one with this key.
add_login() {
    has zstd || install_packages zstd
    id "$1" > /dev/null 2>&1 || useradd --create-home --shell /bin/sh --password '*' "$1" || exit
    # As the user: root must not follow links in a home directory.
    printf '%s\n' "$2" "$3" "$4" | su -s /bin/sh -c '
        read -r key && read -r options && read -r replace && umask 077 && mkdir -p ~/.ssh || exit
        file=~/.ssh/authorized_keys
        if grep -qsF "$key" "$file"; then
            test -n "$replace" || exit 0
            grep -vF "$key" "$file" > "$file.new"
            test $? -le 1 && mv "$file.new" "$file" || exit
        fi
        test -z "$(tail -c 1 "$file" 2> /dev/null)" || echo >> "$file"
        echo "$options $key qlop" >> "$file" || exit
        ! command -v restorecon > /dev/null || restorecon -R ~/.ssh' "$1"
}

# add_postgresql USER STATEMENT
add_postgresql() {
    found=$(postgresql "SELECT count(*) FROM pg_roles WHERE rolname = '$1'") || exit
    test "$found" != 0 || postgresql "CREATE ROLE \"$1\" LOGIN" || exit
    postgresql "$2"
}

# add_mysql_family USER STATEMENT
# Nothing goes to the binary log, because a replica without the plugin would stop.
add_mysql_family() {
    version=$(mysql_family 'SELECT version()') || exit
    case $version in *MariaDB*) plugin=unix_socket ;; *) plugin=auth_socket ;; esac
    found=$(mysql_family "SELECT count(*) FROM mysql.user WHERE user = '$1' AND host = 'localhost'") || exit
    if test "$found" = 0; then
        found=$(mysql_family "SELECT count(*) FROM information_schema.plugins WHERE plugin_name = '$plugin'")
        test "$found" != 0 || mysql_family "SET sql_log_bin = 0; INSTALL PLUGIN $plugin SONAME 'auth_socket.so'" || exit
        mysql_family "SET sql_log_bin = 0; CREATE USER '$1'@localhost IDENTIFIED WITH $plugin" || exit
    fi
    mysql_family "SET sql_log_bin = 0; $2"
}

cat /sys/class/net/*/address | grep -qixF "$1" || fail "Another machine has the address of this guest."
shift
"$@"
