#!/bin/sh
# Part of labkit's stand-in for nginx: runs what lies in /docker-entrypoint.d, then the command.
set -e
say() { [ -n "$NGINX_ENTRYPOINT_QUIET_LOGS" ] || echo "$0: $*"; }
if [ "$1" = nginx ] || [ "$1" = nginx-debug ]; then
    # In a subshell, as in the official image: what one file exports reaches only the later files.
    find -L /docker-entrypoint.d/ -type f 2>/dev/null | sort -V | while read -r file; do
        case "$file" in
        *.sh | *.envsh) [ -x "$file" ] || { say "Ignoring $file, not executable"; continue; } ;;
        esac
        case "$file" in
        *.envsh) say "Sourcing $file"; . "$file" ;;
        *.sh) say "Launching $file"; "$file" ;;
        *) say "Ignoring $file" ;;
        esac
    done
    say "Configuration complete; ready for start up"
fi
exec "$@"
