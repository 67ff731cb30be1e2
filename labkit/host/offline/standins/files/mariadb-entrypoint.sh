#!/bin/bash
# Part of labkit's stand-in for mariadb and mysql: makes the database at the first start, then runs
# the server as its own user. Understands the official images' MARIADB_* and MYSQL_* variables (most
# also with _FILE) and /docker-entrypoint-initdb.d.
set -eo pipefail

# Sourced scripts know the mysql_ and docker_ functions, and the array, from the official images.
log() { printf '%s [%s] [Entrypoint]: %s\n' "$(date -u '+%Y-%m-%d %H:%M:%S+00:00')" "$1" "$2"; }
mysql_note() { log Note "$*"; }
mysql_warn() { log Warn "$*" >&2; }
mysql_error() {
    log ERROR "$*" >&2
    exit 1
}
docker_process_sql() {
    MYSQL_PWD="$root_password" mariadb --protocol=socket --socket="$socket" --user=root \
        ${MARIADB_DATABASE:+--database="$MARIADB_DATABASE"} "$@"
}
mysql=(docker_process_sql)

# export_setting NAME DEFAULT: give MARIADB_NAME and MYSQL_NAME one value, for the users' scripts.
export_setting() {
    local value="$2" name file
    for name in "MYSQL_$1" "MARIADB_$1"; do
        file="${name}_FILE"
        value="${!name:-$value}"
        if [ -n "${!file}" ]; then
            [ -z "${!name}" ] || mysql_error "Both $name and $file are set (but are exclusive)"
            value="$(<"${!file}")"
        fi
        unset "$file"
    done
    [ -z "$value" ] || export "MARIADB_$1=$value" "MYSQL_$1=$value"
}

is_server_command() {
    local arg
    [[ $1 = mariadbd || $1 = mysqld ]] || return
    for arg; do
        case "$arg" in --version | -V | --help | -\? | --print-defaults) return 1 ;; esac
    done
}

# server_setting NAME: a value from the server's report of its options and files.
server_setting() { sed -n "s/^$1  *//p" <<<"$report"; }
random_password() { head -c 24 /dev/urandom | base64 | tr -d '+/='; }
# quoted TEXT: TEXT as an SQL string.
quoted() { printf "'%s'" "$(sed -e 's/\\/\\\\/g' -e "s/'/\\\\'/g" <<<"$1")"; }

# create_user NAME HOST PASSWORD HASH
create_user() {
    echo "CREATE USER $(quoted "$1")@$(quoted "$2") IDENTIFIED BY ${4:+PASSWORD }$(quoted "${4:-$3}");"
}

check_settings() {
    local choices="$MARIADB_ROOT_PASSWORD$MARIADB_RANDOM_ROOT_PASSWORD$MARIADB_ALLOW_EMPTY_ROOT_PASSWORD$MYSQL_ALLOW_EMPTY_PASSWORD"
    local backups=(/docker-entrypoint-initdb.d/*.tar.*)
    if [ "$LABKIT_STANDS_IN_FOR" = mysql ]; then
        [ -n "$choices" ] || mysql_error $'Database is uninitialized and password option is not specified\n    You need to specify one of the following as an environment variable:\n    - MYSQL_ROOT_PASSWORD\n    - MYSQL_ALLOW_EMPTY_PASSWORD\n    - MYSQL_RANDOM_ROOT_PASSWORD'
        [ "$MYSQL_USER" != root ] ||
            mysql_error 'MYSQL_USER="root" is refused, because it names an additional user. Remove it, and set MYSQL_ROOT_PASSWORD'
    elif [ -e "${backups[0]}" ]; then
        mysql_error "labkit's stand-in cannot restore ${backups[0]}. Use a dump in SQL, or the real image"
    elif [ -z "$choices$MARIADB_ROOT_PASSWORD_HASH" ]; then
        mysql_error $'Database is uninitialized and password option is not specified\n\tYou need to specify one of MARIADB_ROOT_PASSWORD, MARIADB_ROOT_PASSWORD_HASH, MARIADB_ALLOW_EMPTY_ROOT_PASSWORD and MARIADB_RANDOM_ROOT_PASSWORD'
    fi
    if [[ $choices && $MARIADB_ROOT_PASSWORD_HASH || $MARIADB_PASSWORD && $MARIADB_PASSWORD_HASH ]]; then
        mysql_error "A password and its _HASH variable are both set. Remove one"
    fi
    if [[ $MARIADB_MASTER_HOST && ! ($MARIADB_REPLICATION_USER && $MARIADB_REPLICATION_PASSWORD) ||
        $MARIADB_REPLICATION_USER && ! $MARIADB_REPLICATION_PASSWORD$MARIADB_REPLICATION_PASSWORD_HASH ]]; then
        mysql_error "Replication needs MARIADB_REPLICATION_USER and MARIADB_REPLICATION_PASSWORD"
    fi
    if [[ $MARIADB_USER && ! $MARIADB_PASSWORD$MARIADB_PASSWORD_HASH ]]; then
        mysql_warn "The user $MARIADB_USER is not created, because MYSQL_PASSWORD is not set"
    elif [[ $MARIADB_PASSWORD && ! $MARIADB_USER ]]; then
        mysql_warn "MYSQL_PASSWORD has no effect, because MYSQL_USER is not set"
    fi
}

# The accounts that each server has for itself, so they are not replicated.
system_accounts() {
    local password host
    echo "DELETE FROM mysql.global_priv WHERE User='' OR (User='root' AND Host != 'localhost');"
    echo "FLUSH PRIVILEGES;"
    echo "SET PASSWORD FOR root@localhost = PASSWORD($(quoted "$MARIADB_ROOT_PASSWORD"));"
    if [ "$MARIADB_ROOT_HOST" != localhost ]; then
        create_user root "$MARIADB_ROOT_HOST" "$MARIADB_ROOT_PASSWORD" "$MARIADB_ROOT_PASSWORD_HASH"
        echo "GRANT ALL ON *.* TO root@$(quoted "$MARIADB_ROOT_HOST") WITH GRANT OPTION;"
    fi
    if [ -n "$MARIADB_MYSQL_LOCALHOST_USER" ]; then
        echo "CREATE OR REPLACE USER mysql@localhost IDENTIFIED VIA unix_socket;"
        echo "GRANT ${MARIADB_MYSQL_LOCALHOST_GRANTS:-USAGE} ON *.* TO mysql@localhost;"
    fi
    command -v healthcheck.sh >/dev/null || return 0
    password="$(random_password)"
    (
        umask 077
        printf '[client]\nuser = healthcheck\npassword = %s\nport = %s\nprotocol = tcp\n' \
            "$password" "$port" >"$data/.my-healthcheck.cnf"
    )
    for host in localhost 127.0.0.1 ::1; do
        create_user healthcheck "$host" "$password"
        echo "GRANT ${MARIADB_HEALTHCHECK_GRANTS:-USAGE} ON *.* TO healthcheck@'$host';"
    done
}

application_accounts() {
    local database="\`${MARIADB_DATABASE//\`/\`\`}\`"
    if [[ $MARIADB_DATABASE ]]; then echo "CREATE DATABASE IF NOT EXISTS $database;"; fi
    if [[ $MARIADB_USER && $MARIADB_PASSWORD$MARIADB_PASSWORD_HASH ]]; then
        create_user "$MARIADB_USER" "$MARIADB_USER_HOST" "$MARIADB_PASSWORD" "$MARIADB_PASSWORD_HASH"
        if [[ $MARIADB_DATABASE ]]; then
            echo "GRANT ALL ON ${database//_/\\_}.* TO $(quoted "$MARIADB_USER")@$(quoted "$MARIADB_USER_HOST");"
        fi
    fi
    if [[ $MARIADB_MASTER_HOST ]]; then
        echo "CHANGE MASTER TO MASTER_HOST=$(quoted "$MARIADB_MASTER_HOST"),
            MASTER_PORT=${MARIADB_MASTER_PORT:-3306}, MASTER_CONNECT_RETRY=10,
            MASTER_USER=$(quoted "$MARIADB_REPLICATION_USER"),
            MASTER_PASSWORD=$(quoted "$MARIADB_REPLICATION_PASSWORD");"
    elif [[ $MARIADB_REPLICATION_USER ]]; then
        create_user "$MARIADB_REPLICATION_USER" % "$MARIADB_REPLICATION_PASSWORD" "$MARIADB_REPLICATION_PASSWORD_HASH"
        echo "GRANT REPLICATION REPLICA ON *.* TO $(quoted "$MARIADB_REPLICATION_USER")@'%';"
    fi
}

run_init_file() {
    case "$1" in
    *.sh) [ -x "$1" ] || { mysql_note "$0: sourcing $1"; . "$1"; return; } ;;
    *.sql | *.sql.gz | *.sql.xz | *.sql.zst) ;;
    *) mysql_warn "$0: ignoring $1"; return ;;
    esac
    mysql_note "$0: running $1"
    case "$1" in
    *.sh) "$1" ;;
    *.sql) docker_process_sql <"$1" ;;
    *.gz) gunzip -c "$1" | docker_process_sql ;;
    *.xz) xzcat "$1" | docker_process_sql ;;
    *.zst) zstd -dc "$1" | docker_process_sql ;;
    esac
}

# initialize SERVER OPTION...
initialize() {
    local root_password= install_options=() option server_pid init_file
    check_settings
    # Scripts that cannot be listed would be skipped for good, so fail while nothing is written.
    ls /docker-entrypoint-initdb.d/ >/dev/null
    mysql_note "Initializing database files"
    # Some options, such as the page size, are fixed now. The installer splits words at spaces.
    for option in "${@:2}"; do [[ $option = *[[:space:]]* ]] || install_options+=("$option"); done
    mariadb-install-db "${install_options[@]}" --datadir="$data" --skip-test-db --skip-log-bin \
        --auth-root-authentication-method=normal --default-time-zone=SYSTEM --skip-name-resolve \
        --cross-bootstrap >/dev/null
    mysql_note "Database files initialized"
    mysql_note "Starting temporary server"
    "$@" --skip-networking --skip-slave-start --default-time-zone=SYSTEM &
    server_pid=$!
    until docker_process_sql --database=mysql --execute='DO 0' 2>/dev/null; do
        kill -0 "$server_pid" 2>/dev/null || mysql_error "Unable to start server."
        sleep 0.1
    done
    mysql_note "Temporary server started."
    if [[ ! $MARIADB_INITDB_SKIP_TZINFO ]] && command -v mariadb-tzinfo-to-sql >/dev/null; then
        mariadb-tzinfo-to-sql --skip-write-binlog /usr/share/zoneinfo 2>/dev/null |
            docker_process_sql --database=mysql
    fi
    if [[ $MARIADB_RANDOM_ROOT_PASSWORD ]]; then
        MARIADB_ROOT_PASSWORD="$(random_password)"
        export_setting ROOT_PASSWORD
        mysql_note "GENERATED ROOT PASSWORD: $MARIADB_ROOT_PASSWORD"
    fi
    {
        echo "SET SESSION sql_mode = '', sql_log_bin = 0;"
        system_accounts
        echo "SET SESSION sql_log_bin = 1;"
        application_accounts
    } | docker_process_sql --database=mysql
    root_password="$MARIADB_ROOT_PASSWORD"
    for init_file in /docker-entrypoint-initdb.d/*; do
        [ "${init_file##*/}" = '*' ] || run_init_file "$init_file"
    done
    # Last, because this script cannot log in afterwards.
    if [[ $MARIADB_ROOT_PASSWORD_HASH ]]; then
        docker_process_sql <<<"SET SESSION sql_log_bin = 0;
            SET PASSWORD FOR root@localhost = $(quoted "$MARIADB_ROOT_PASSWORD_HASH");"
    elif [[ $MYSQL_ONETIME_PASSWORD ]]; then
        docker_process_sql <<<"ALTER USER root@'%' PASSWORD EXPIRE;"
    fi
    mysql_note "Stopping temporary server"
    kill "$server_pid"
    wait "$server_pid" || true
    mysql_note "Temporary server stopped"
    mysql_note "$product init process done. Ready for start up."
}

product=MariaDB server=mariadbd
if [ "$LABKIT_STANDS_IN_FOR" = mysql ]; then product=MySQL server=mysqld; fi
case "$1" in
-*) set -- "$server" "$@" ;;
esac
is_server_command "$@" || exec "$@"

report="$("$@" --verbose --help 2>/dev/null)" ||
    mysql_error "$1 refuses its configuration: $("$@" --verbose --help 2>&1 >/dev/null)"
data="$(server_setting datadir)" socket="$(server_setting socket)" port="$(server_setting port)"
# Before root is given up, because only root may be able to read a secret's file.
for setting in DATABASE USER {,ROOT_,REPLICATION_}PASSWORD{,_HASH} REPLICATION_USER \
    MASTER_{HOST,PORT} RANDOM_ROOT_PASSWORD INITDB_SKIP_TZINFO; do
    export_setting "$setting"
done
export_setting ROOT_HOST %
export_setting USER_HOST %
mkdir -p "$data"
if [ "$EUID" = 0 ]; then
    # A read-only mount or a share may refuse; the server says so if that matters.
    find "$data" \! -user mysql -exec chown --no-dereference mysql: '{}' + || true
    [[ $socket = @* ]] || chown mysql: "$(dirname "$socket")" || true
    mysql_note "Switching to dedicated user 'mysql'"
    HOME=~mysql exec setpriv --reuid=mysql --regid=mysql --init-groups "$BASH_SOURCE" "$@"
fi
[ -d "$data/mysql" ] || initialize "$@"
unset {MARIADB,MYSQL}_{,ROOT_,REPLICATION_}PASSWORD{,_HASH}
exec "$@"
