#!/bin/sh
# Part of labkit's stand-in images: Debian's busybox crashes when wget is given a limit (-T), which
# health checks do. Here timeout(1) keeps it.
left=$# limit=
while [ "$left" -gt 0 ]; do
    word=$1 left=$((left - 1))
    shift
    case "$word" in
    -T | --timeout) limit=$1 left=$((left - 1)); shift ;;
    -T*) limit=${word#-T} ;;
    --timeout=*) limit=${word#*=} ;;
    *) set -- "$@" "$word" ;;
    esac
done
${limit:+timeout "$limit"} /bin/busybox wget "$@"
status=$?
# The timeout of coreutils exits with 124, and that of busybox with 143.
case $status in 124 | 143) echo "wget: download timed out" >&2; exit 1 ;; esac
exit $status
