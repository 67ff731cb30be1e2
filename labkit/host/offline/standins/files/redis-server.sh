#!/bin/sh
# Part of labkit's stand-in for redis. The official server is built with protected mode off, so
# other containers may connect unless the configuration file or a later option says otherwise.
case "$1" in
- | -v | --version | -h | --help | --test-memory | --check-system) ;;
"" | --*) set -- --protected-mode no "$@" ;;
*)
    if ! grep -qsi '^[[:space:]]*protected-mode[[:space:]]' "$1"; then
        file=$1
        shift
        set -- "$file" --protected-mode no "$@"
    fi
    ;;
esac
PATH=/usr/bin:$PATH exec redis-server "$@"
