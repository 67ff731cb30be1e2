#!/bin/sh
# Part of labkit's stand-in images: small commands that this machine's busybox was built without.
name=${0##*/}

install() {
    mode=755 owner= group= directories= parents= target= times= verbose=
    options=$(getopt -n install -o cdDpvg:m:o:t: \
        -l directory,preserve-timestamps,verbose,group:,mode:,owner:,target-directory: -- "$@") || exit 1
    eval "set -- $options"
    while [ "$1" != -- ]; do
        case "$1" in
        -d | --directory) directories=yes ;;
        -D) parents=yes ;;
        -p | --preserve-timestamps) times=yes ;;
        -v | --verbose) verbose=-v ;;
        -g | --group) group=$2; shift ;;
        -m | --mode) mode=$2; shift ;;
        -o | --owner) owner=$2; shift ;;
        -t | --target-directory) target=$2/; shift ;;
        esac
        shift
    done
    shift
    sources=$#
    if [ -z "$directories$target" ]; then
        sources=$(($# - 1))
        for target; do :; done
        [ ! -d "$target" ] || target=$target/
    fi
    [ $sources -gt 0 ] || { echo "Usage: install [-cdDpv] [-o USER] [-g GROUP] [-m MODE] [-t DIR] [SOURCE]... DEST" >&2; exit 1; }
    status=0
    while [ $sources -gt 0 ]; do
        install_one "$1" || status=1
        sources=$((sources - 1))
        shift
    done
    return $status
}

install_one() {
    if [ -n "$directories" ]; then
        path=$1
        mkdir -p $verbose -- "$path" || return
    else
        case "$target" in */) path=$target${1##*/} ;; *) path=$target ;; esac
        [ -z "$parents" ] || mkdir -p -- "$(dirname -- "$path")" || return
        [ ! -d "$1" ] || { echo "install: omitting directory '$1'" >&2; return 1; }
        [ -e "$1" ] || { echo "install: can't stat '$1': No such file or directory" >&2; return 1; }
        [ ! "$1" -ef "$path" ] || { echo "install: '$1' and '$path' are the same file" >&2; return 1; }
        # A new file, because the old one may be a running program. cat also reads /dev/null.
        rm -f -- "$path" && (umask 077 && cat -- "$1" >"$path") || return
        [ -z "$times" ] || touch -r "$1" -- "$path"
        [ -z "$verbose" ] || echo "'$1' -> '$path'"
    fi
    [ -z "$owner$group" ] || chown -- "$owner${group:+:$group}" "$path" || return
    chmod -- "$mode" "$path"
}

printenv() {
    [ $# = 0 ] && exec env
    status=0
    for key in "$@"; do
        env | awk -v key="$key=" 'index($0, key) == 1 { print substr($0, length(key) + 1); found = 1 }
            END { exit !found }' || status=1
    done
    return $status
}

nohup() {
    trap '' HUP
    [ -t 1 ] && { echo "nohup: appending output to nohup.out" >&2; exec >>nohup.out; }
    [ -t 2 ] && exec 2>&1
    exec "$@"
}

nice() {
    by=10
    case "$1" in
    -n) by=$2; shift 2 ;;
    -n*) by=${1#-n}; shift ;;
    -[0-9]*) by=${1#-}; shift ;;
    esac
    [ $# = 0 ] && { awk '{ print $19 }' /proc/$$/stat; return; }
    renice -n "$by" -p $$ >/dev/null
    exec "$@"
}

mountpoint() {
    quiet=
    case "$1" in -q) quiet=yes; shift ;; esac
    place=$(readlink -f "$1") && awk -v at="$place" '$5 == at { found = 1 } END { exit !found }' \
        /proc/self/mountinfo
    found=$?
    [ -n "$quiet" ] || { [ $found = 0 ] && echo "$1 is a mountpoint" || echo "$1 is not a mountpoint"; }
    return $found
}

# matching FORMAT ARGUMENTS: processes by name (or with -f, by command line), oldest first.
matching() {
    whole= exact= listed=
    while :; do
        case "$1" in
        -f) whole=yes ;;
        -x) exact=yes ;;
        -l | -a) listed=$1 ;;
        *) break ;;
        esac
        shift
    done
    [ $# = 1 ] || { echo "Usage: $name [-flx] PATTERN" >&2; exit 2; }
    pattern=$1
    [ -n "$exact" ] && pattern="^($1)\$"
    found=1
    for id in $(ls /proc | grep '^[0-9]' | sort -n); do
        [ "$id" = $$ ] && continue
        read -r command 2>/dev/null <"/proc/$id/comm" || continue
        line=$(tr '\0' ' ' 2>/dev/null <"/proc/$id/cmdline")
        [ -n "$whole" ] && subject=$line || subject=$command
        echo "$subject" | grep -Eq -- "$pattern" || continue
        found=0
        "$name"_one "$id"
    done
    return $found
}

pgrep_one() {
    case "$listed" in
    -l) echo "$1 $command" ;;
    -a) echo "$1 $line" ;;
    *) echo "$1" ;;
    esac
}
pgrep() { matching "$@"; }

pkill_one() { kill "-$signal" "$1"; }
pkill() {
    signal=TERM
    case "$1" in -[0-9]* | -[A-Z]*) signal=${1#-}; shift ;; esac
    matching "$@"
}

"$name" "$@"
