#!/bin/sh
# Part of labkit's stand-in for nginx: the default site also listens on IPv6, if the kernel has it.
# A site that the user has changed or mounted read-only stays as it is.
site=/etc/nginx/conf.d/default.conf
if [ -f /proc/net/if_inet6 ] && [ "$(md5sum 2>/dev/null <$site)" = "@MD5@  -" ]; then
    sed -i 's/^\( *listen \) *80;/&\n\1 [::]:80;/' $site 2>/dev/null
fi
exit 0
