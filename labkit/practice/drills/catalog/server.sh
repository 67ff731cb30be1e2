#!/bin/sh
# A shop in two tiers. "server web" passes each request on to "server api", which records the
# order in DATA_DIR and answers with the catalog. Both serve /healthz.
#
#   both   PORT, BIND, and the shared TOKEN (or TOKEN_FILE)
#   web    API_URL
#   api    DATA_DIR, CATALOG, and CACHE_MB of memory to fill at the start

log() { echo "$ROLE: $*" >&2; }
die() { log "$*"; exit 1; }
reply() { printf 'Status: %s\r\nContent-Type: text/plain\r\n\r\n%s\n' "$1" "$2"; exit; }
refuse() { log "$2"; reply "$1" "$1"; }

if [ -n "$GATEWAY_INTERFACE" ] && [ "$ROLE" = web ]; then
    page=$(timeout 2 wget -qO- --header "X-Token: $TOKEN" "$API_URL/?$QUERY_STRING" 2>&1) ||
        refuse "502 Bad Gateway" "request to $API_URL failed: ${page:-timed out}"
    reply "200 OK" "$page"
elif [ -n "$GATEWAY_INTERFACE" ]; then
    [ "$HTTP_X_TOKEN" = "$TOKEN" ] || refuse "403 Forbidden" "request with a wrong token"
    catalog=$(cat "$CATALOG") || refuse "500 Internal Server Error" "cannot read the catalog"
    echo "order ${QUERY_STRING:-none}" >> "$DATA_DIR/orders" ||
        refuse "500 Internal Server Error" "cannot record the order"
    reply "200 OK" "$catalog"
fi

export ROLE="$1" CATALOG="${CATALOG:-/app/catalog.txt}" TOKEN
[ -z "$TOKEN_FILE" ] || TOKEN=$(cat "$TOKEN_FILE") || die "cannot read TOKEN_FILE"
case "$ROLE" in
    web) [ -n "$API_URL" ] || die "API_URL is not set" ;;
    api) [ -d "$DATA_DIR" ] || die "DATA_DIR '$DATA_DIR' is not a directory" ;;
    *) echo "usage: server web|api (got: $*)" >&2; exit 2 ;;
esac
[ -n "$TOKEN" ] || die "TOKEN is not set"
if [ -n "$CACHE_MB" ]; then
    log "filling a cache of $CACHE_MB MB"
    cache=$(yes "$ROLE" | head -c $((CACHE_MB * 1024 * 1024)))
fi
mkdir -p /tmp/www/cgi-bin || die "cannot create its working directory"
ln -sf "$(realpath "$0")" /tmp/www/cgi-bin/index.cgi
echo ok > /tmp/www/healthz
log "listening on ${BIND:-0.0.0.0}:${PORT:-8000}"
trap 'exit 0' TERM
httpd -f -p "${BIND:-0.0.0.0}:${PORT:-8000}" -h /tmp/www &
wait $!
