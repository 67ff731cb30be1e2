#!/bin/bash
# Part of labkit's stand-in for wordpress: puts the application into the working folder when it is not
# there yet, with settings that read WORDPRESS_… variables.
set -eo pipefail
case "$1" in
apache2* | php-fpm) ;;
*) exec "$@" ;;
esac

user=$EUID group=$(id -g)
if [ "$EUID" = 0 ]; then user=${APACHE_RUN_USER:-www-data} group=${APACHE_RUN_GROUP:-www-data}; fi
user=${user#\#} group=${group#\#}

if [ ! -e index.php ] && [ ! -e wp-includes/version.php ]; then
    echo >&2 "WordPress not found in $PWD - copying now..."
    if [ "$EUID $(stat -c %u:%g .)" = "0 0:0" ]; then chown "$user:$group" .; fi
    # Debian links what other packages have, and some of that is not here. The user's own themes,
    # plugins and .htaccess stay as they are.
    excluded=()
    for path in .htaccess wp-content/*/*; do
        if [ -e "$path" ]; then excluded+=(-path "./$path" -prune -o); fi
    done
    (cd /usr/src/wordpress && find -L . -mindepth 1 "${excluded[@]}" \! -type l -print0 |
        tar --create --dereference --hard-dereference --no-recursion --owner "$user" --group "$group" \
            --null --files-from -) | tar --extract --no-overwrite-dir
    echo >&2 "Complete! WordPress has been successfully copied to $PWD"
fi
# Without any such variable, WordPress asks for its database in the browser.
if [ ! -s wp-config.php ] && compgen -e WORDPRESS_ >/dev/null; then
    template=wp-config-docker.php
    [ -s $template ] || template=/usr/src/wordpress/$template
    sed "s/@SECRET@/$(head -c 48 /dev/urandom | base64 | tr -d '+/=')/" $template >wp-config.php
    if [ "$EUID" = 0 ]; then chown "$user:$group" wp-config.php || true; fi
fi
exec "$@"
