#!/bin/sh
# Part of labkit's stand-in for nginx: settings from templates, in which variables of the
# environment are filled in. Others are nginx's own ($host) and stay.
set -e
from=${NGINX_ENVSUBST_TEMPLATE_DIR:-/etc/nginx/templates}
ending=${NGINX_ENVSUBST_TEMPLATE_SUFFIX:-.template}
to=${NGINX_ENVSUBST_OUTPUT_DIR:-/etc/nginx/conf.d}
say() { [ -n "$NGINX_ENTRYPOINT_QUIET_LOGS" ] || echo "$0: $*"; }
[ -d "$from" ] || exit 0
if [ ! -w "$to" ]; then
    say "ERROR: $from exists, but $to is not writable"
    exit 0
fi
if find "$from" -name "*${NGINX_ENVSUBST_STREAM_TEMPLATE_SUFFIX:-.stream-template}" | grep -q .; then
    echo "$0: labkit's stand-in has no stream module for the templates in $from; use the real image" >&2
    exit 1
fi
find -L "$from" -type f -name "*$ending" | while read -r template; do
    name=${template#"$from"/}
    target=$to/${name%"$ending"}
    mkdir -p "$(dirname "$target")"
    say "Running envsubst on $template to $target"
    awk '{
        done = ""
        while (match($0, /\$([A-Za-z_][A-Za-z0-9_]*|\{[A-Za-z_][A-Za-z0-9_]*\})/)) {
            word = substr($0, RSTART, RLENGTH)
            name = word
            gsub(/[${}]/, "", name)
            if (name in ENVIRON && name ~ ENVIRON["NGINX_ENVSUBST_FILTER"]) word = ENVIRON[name]
            done = done substr($0, 1, RSTART - 1) word
            $0 = substr($0, RSTART + RLENGTH)
        }
        print done $0
    }' "$template" >"$target"
done
