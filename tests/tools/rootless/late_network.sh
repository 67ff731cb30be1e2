#!/bin/sh
# A rootless lab that starts without a network, gains one, and loses it again:
#     python -m tests.tools.rootless.as_user --online sh tests/tools/rootless/late_network.sh
set -eux
trap 'labkit down' EXIT
python -m tests.support.online.control cut >/dev/null
labkit docker run -d --init --name early busybox sleep 1d
python -m tests.support.online.control connect >/dev/null
labkit docker run --rm alpine sh -ec 'test -z "$SSL_CERT_FILE"; apk add bash'
labkit docker exec early nc -w 1 auth.docker.io 80
labkit doctor | grep 'a container reaches pypi.org directly'
labkit docker run --rm --label org.labkit.cache-packages alpine apk add bash
python -m tests.support.online.control cut >/dev/null
labkit docker run --rm alpine apk add bash
