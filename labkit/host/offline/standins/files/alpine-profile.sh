# Part of labkit's stand-in for alpine: the settings of a login shell.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
umask 022
for profile in /etc/profile.d/*.sh; do
    [ ! -r "$profile" ] || . "$profile"
done
unset profile
