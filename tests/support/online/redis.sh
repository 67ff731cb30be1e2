#!/bin/sh
# The entry point for the imitations of redis. Like the official ones, it fails if it cannot become
# the user redis. Only version 8 can be told not to try, and checks its capabilities first.
set -e
case "$1" in -* | *.conf) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"

is_version_7() { [ "${REDIS_VERSION%%.*}" = 7 ]; }
changes_user() {
    [ "$(id -u)" = 0 ] || return 1
    is_version_7 && return
    bounding=$(sed -n 's/^CapBnd:\s*/0x/p' /proc/self/status)
    [ -z "$SKIP_DROP_PRIVS" ] && [ $((bounding >> 6 & 3)) = 3 ] # SETGID and SETUID
}

if changes_user; then
    chown -R redis . || ! is_version_7 || exit 1
    exec /usr/bin/setpriv --reuid=redis --regid=redis --clear-groups "$0" "$@"
fi
umask 0077
# The official program is compiled with this default.
case "$2" in *.conf) exec "$@" ;; *) exec "$@" --protected-mode no ;; esac
