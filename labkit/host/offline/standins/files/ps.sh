#!/bin/sh
# Part of labkit's stand-in images. Without options, the ps of BusyBox lists every process with its
# command line. This machine's ps would list only one terminal's processes, and only their names.
if [ $# -eq 0 ]; then
    set -- -e -o pid,user,time,args
fi
exec /usr/bin/ps "$@"
