#!/bin/sh
# Part of labkit's stand-in for docker, the client: `docker run docker ps` means `docker ps`.
set -e
if [ "${1#-}" != "$1" ] || docker help "$1" >/dev/null 2>&1; then
    set -- docker "$@"
fi
# Without a socket, the daemon is expected in a container named docker, as in CI services.
if [ -z "$DOCKER_HOST" ] && [ ! -S /var/run/docker.sock ]; then
    export DOCKER_HOST=tcp://docker:2375
fi
exec "$@"
