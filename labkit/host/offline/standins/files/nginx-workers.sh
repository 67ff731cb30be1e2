#!/bin/sh
# Part of labkit's stand-in for nginx: on request, one worker for each CPU that the limits allow.
[ -n "$NGINX_ENTRYPOINT_WORKER_PROCESSES_AUTOTUNE" ] || exit 0
cd /sys/fs/cgroup || exit 0
workers=$(nproc)
set -- $(cat cpu.max cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us 2>/dev/null)
case "$1" in
[1-9]*) [ $((($1 + $2 - 1) / $2)) -ge "$workers" ] || workers=$((($1 + $2 - 1) / $2)) ;;
esac
sed -i "s/^worker_processes.*/worker_processes $workers;/" /etc/nginx/nginx.conf ||
    echo "$0: error: cannot set worker_processes in /etc/nginx/nginx.conf" >&2
