#!/bin/sh
# `apk add` for the imitation of alpine. It requests the same paths as Alpine's own, over HTTP.
set -e -o pipefail
[ "$1" = add ] || { echo "apk: this imitation only has add" >&2; exit 1; }
shift
repository=$(head -n 1 /etc/apk/repositories)/$(uname -m)
index=$(wget -qO- "$repository/APKINDEX.tar.gz" | tar -xzO APKINDEX)
for name in "$@"; do
    case "$name" in -*) continue ;; esac
    version=$(echo "$index" | sed -n "/^P:$name\$/{n;s/^V://p}")
    [ -n "$version" ] || { echo "ERROR: unable to select packages: $name" >&2; exit 1; }
    echo "(1/1) Installing $name ($version)"
    wget -qO- "$repository/$name-$version.apk" | tar -xzC /
    rm /.PKGINFO
done
