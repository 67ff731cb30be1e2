#!/bin/bash
# Part of labkit's stand-in for postgres: makes the database at the first start, then runs the
# server as its own user. Understands POSTGRES_USER, POSTGRES_PASSWORD, POSTGRES_DB and
# POSTGRES_INITDB_ARGS (each also with _FILE), POSTGRES_HOST_AUTH_METHOD, POSTGRES_INITDB_WALDIR,
# PGDATA and /docker-entrypoint-initdb.d.
set -eo pipefail

fail() {
    printf '%s\n' "$@" >&2
    exit 1
}

# export_setting NAME DEFAULT: the users' scripts read these variables too.
export_setting() {
    local name="$1" file="${1}_FILE" value="${!1:-$2}"
    if [ -n "${!file}" ]; then
        [ -z "${!name}" ] || fail "error: both $name and $file are set (but are exclusive)"
        value="$(<"${!file}")"
    fi
    export "$name=$value"
    unset "$file"
}

is_server_command() {
    local arg
    [ "$1" = postgres ] || return
    for arg; do
        case "$arg" in --version | -V | --help | -\? | --describe-config) return 1 ;; esac
    done
}

# own_directory PATH MODE. Every user sets the mode at every start, because fsGroup changes it.
own_directory() {
    chmod "$2" "$1" || true
    if [ "$EUID" = 0 ]; then find "$1" \! -user postgres -exec chown postgres '{}' +; fi
}

# Data elsewhere would be overlooked, and a mount at the old path would stay empty.
refuse_other_layouts() {
    local top=/var/lib/postgresql path
    [ "$PGDATA" = "$top/$PG_MAJOR/docker" ] || return 0
    if [ -s $top/data/PG_VERSION ] || grep -q " $top/data " /proc/self/mountinfo; then
        fail "Error: from version 18 on, the image refuses a mount or a database at $top/data." \
            "       Mount a new volume at $top, or use postgres:17."
    fi
    for path in $top $top/*/docker; do
        [ ! -s "$path/PG_VERSION" ] ||
            fail "Error: $path holds a database, but this image keeps its own in $PGDATA." \
                "       Use the image that made that database, or mount a new volume at $top."
    done
}

require_password() {
    if [ "$POSTGRES_HOST_AUTH_METHOD" = trust ]; then
        echo >&2 'WARNING: POSTGRES_HOST_AUTH_METHOD has been set to "trust". No client needs a password.'
    elif [ -z "$POSTGRES_PASSWORD" ]; then
        cat >&2 <<'END'
Error: Database is uninitialized and superuser password is not specified.
       You must specify POSTGRES_PASSWORD to a non-empty value for the
       superuser. For example, "-e POSTGRES_PASSWORD=password" on "docker run".

       You may also use "POSTGRES_HOST_AUTH_METHOD=trust" to allow all
       connections without a password. This is *not* recommended.

       See PostgreSQL documentation about "trust":
       https://www.postgresql.org/docs/current/auth-trust.html
END
        exit 1
    fi
}

run_initdb() (
    # initdb insists on a name for its user ID.
    if ! id -un >/dev/null 2>&1; then
        accounts="$(mktemp -d)"
        trap 'rm -r "$accounts"' EXIT
        echo "postgres:x:$EUID:$(id -g)::$PGDATA:/bin/false" >"$accounts/passwd"
        echo "postgres:x:$(id -g):" >"$accounts/group"
        export LD_PRELOAD=libnss_wrapper.so
        export NSS_WRAPPER_PASSWD="$accounts/passwd" NSS_WRAPPER_GROUP="$accounts/group"
    fi
    eval "set -- $POSTGRES_INITDB_ARGS"
    initdb --username="$POSTGRES_USER" --pwfile=<(printf '%s\n' "$POSTGRES_PASSWORD") "$@" \
        ${POSTGRES_INITDB_WALDIR:+--waldir "$POSTGRES_INITDB_WALDIR"}
)

# Sourced scripts know this function and this array from the official image.
docker_process_sql() {
    env -u PGHOST -u PGHOSTADDR psql --no-psqlrc --no-password --set ON_ERROR_STOP=1 \
        --username "$POSTGRES_USER" ${POSTGRES_DB:+--dbname "$POSTGRES_DB"} "$@"
}
psql=(docker_process_sql)

run_init_file() {
    case "$1" in
    *.sh) [ -x "$1" ] || { echo "$0: sourcing $1"; . "$1"; return; } ;;
    *.sql | *.sql.gz | *.sql.xz | *.sql.zst) ;;
    *) echo "$0: ignoring $1"; return ;;
    esac
    echo "$0: running $1"
    case "$1" in
    *.sh) "$1" ;;
    *.sql) docker_process_sql --file "$1" ;;
    *.gz) gunzip -c "$1" | docker_process_sql ;;
    *.xz) xzcat "$1" | docker_process_sql ;;
    *.zst) zstd -dc "$1" | docker_process_sql ;;
    esac
}

# initialize SERVER-OPTION...
initialize() {
    local method init_file
    require_password
    refuse_other_layouts
    # Scripts that cannot be listed would be skipped for good, so fail while nothing is written.
    ls /docker-entrypoint-initdb.d/ >/dev/null
    run_initdb
    method="${POSTGRES_HOST_AUTH_METHOD:-$(postgres -C password_encryption "$@")}"
    printf '\nhost all all all %s\n' "$method" >>"$PGDATA/pg_hba.conf"
    local -x PGPASSWORD="${PGPASSWORD:-$POSTGRES_PASSWORD}"
    # Only the local socket listens until the scripts have run.
    set -- "$@" -c listen_addresses= -p "${PGPORT:-5432}"
    pg_ctl start --wait --pgdata "$PGDATA" --options "${*@Q}"
    docker_process_sql --dbname postgres --set name="$POSTGRES_DB" <<'END'
SELECT format('CREATE DATABASE %I', :'name') WHERE :'name' NOT IN (SELECT datname FROM pg_database) \gexec
END
    for init_file in /docker-entrypoint-initdb.d/*; do
        [ "${init_file##*/}" = '*' ] || run_init_file "$init_file"
    done
    pg_ctl stop --wait --pgdata "$PGDATA" --mode fast
    printf '\nPostgreSQL init process complete; ready for start up.\n\n'
}

case "$1" in
-*) set -- postgres "$@" ;;
esac
is_server_command "$@" || exec "$@"

# Before root is given up, because only root may be able to read a secret's file.
export_setting POSTGRES_PASSWORD
export_setting POSTGRES_USER postgres
export_setting POSTGRES_DB "$POSTGRES_USER"
export_setting POSTGRES_INITDB_ARGS
for directory in "$PGDATA" ${POSTGRES_INITDB_WALDIR:+"$POSTGRES_INITDB_WALDIR"}; do
    mkdir -p "$directory"
    own_directory "$directory" u=rwx,go=,a-st
done
mkdir -p /var/run/postgresql || true
own_directory /var/run/postgresql 3775
if [ "$EUID" = 0 ]; then
    HOME=~postgres exec setpriv --reuid=postgres --regid=postgres --init-groups "$BASH_SOURCE" "$@"
fi
if [ -s "$PGDATA/PG_VERSION" ]; then
    printf '\nPostgreSQL Database directory appears to contain a database; Skipping initialization\n\n'
else
    initialize "${@:2}"
fi
exec "$@"
