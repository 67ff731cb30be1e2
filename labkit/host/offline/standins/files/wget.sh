#!/bin/busybox sh
# Part of labkit's stand-in images: Debian's busybox crashes when wget is given a limit (-T), which
# health checks do. Here this script keeps it. As with the official one, it limits each wait for the
# server, and neither the whole download nor the lookup of the name.
# Dockerfiles copy it into images whose own shell has no `read -t`.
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
[ "${limit:-0}" != 0 ] || exec /bin/busybox wget "$@"
case "$limit" in *[!0-9]*) echo "wget: invalid number '$limit'" >&2; exit 1 ;; esac

is_resolving() {
    for inode in $(ls -l "/proc/$pid/fd" | sed -n 's/.*socket:\[\(.*\)]/\1/p'); do
        grep -q " $inode " /proc/net/udp /proc/net/udp6 && return
    done
    return 1
}

# The pipe carries wget's PID, and an empty line at its end: a timeout could split a longer one.
set -o pipefail
exec 3>&1 4>&2
{
    /bin/busybox sh -c 'echo $$; exec /bin/busybox wget "$@" >&3 2>&4 3>&- 4>&-' wget "$@"
    status=$?
    echo
    exit $status
} 2>/dev/null | {
    read -r pid
    ticks=0 before=
    until read -r -t 0.25 _; do
        # This counts the bytes read. Where the kernel lacks it, the whole download is limited.
        read -r progress <"/proc/$pid/io"
        if [ "$progress" != "${before:=$progress}" ] || is_resolving; then ticks=0; fi
        ticks=$((ticks + 1)) before=$progress
        if [ $ticks -ge $((4 * limit)) ]; then
            kill "$pid"
            echo "wget: download timed out" >&4
            exit 1
        fi
    done
    exit 0
} 2>/dev/null
