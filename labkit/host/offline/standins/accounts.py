"""The users and groups of the official images, which Dockerfiles name in `USER` and `chown`.

They come from Buildroot's skeleton (busybox), Alpine's baselayout and Debian's base-passwd.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from labkit.host.offline.host_files.rootfs import RootBuilder

Account = tuple[str, int, str, str]
"""An account: name, id (both uid and gid), home, and shell ("" for root's shell)."""


@dataclass(frozen=True, slots=True)
class DistroAccounts:
    """A distribution's accounts. `users` are name:uid:gid:home:shell and `groups` are name:gid.

    `login` is the default shell.
    """

    login: str
    users: str
    groups: str


BUSYBOX = DistroAccounts(
    "/bin/false",
    "root:0:0:/root:/bin/sh daemon:1:1:/usr/sbin bin:2:2:/bin sys:3:3:/dev "
    "sync:4:100:/bin:/bin/sync mail:8:8:/var/spool/mail www-data:33:33:/var/www "
    "operator:37:37:/var nobody:65534:65534:/home",
    "root:0 daemon:1 bin:2 sys:3 adm:4 tty:5 disk:6 lp:7 mail:8 kmem:9 wheel:10 cdrom:11 "
    "dialout:18 floppy:19 video:28 audio:29 tape:32 www-data:33 operator:37 utmp:43 plugdev:46 "
    "staff:50 lock:54 netdev:82 users:100 nobody:65534",
)
ALPINE = DistroAccounts(
    "/sbin/nologin",
    "root:0:0:/root:/bin/sh bin:1:1:/bin daemon:2:2:/sbin lp:4:7:/var/spool/lpd "
    "sync:5:0:/sbin:/bin/sync shutdown:6:0:/sbin:/sbin/shutdown halt:7:0:/sbin:/sbin/halt "
    "mail:8:12:/var/mail news:9:13:/usr/lib/news uucp:10:14:/var/spool/uucppublic "
    "operator:11:0:/root cron:16:16:/var/spool/cron ftp:21:21:/var/lib/ftp sshd:22:22:/dev/null "
    "games:35:35:/usr/games ntp:123:123:/var/empty guest:405:100:/dev/null nobody:65534:65534:/",
    "root:0 bin:1 daemon:2 sys:3 adm:4 tty:5 disk:6 lp:7 kmem:9 wheel:10 floppy:11 mail:12 news:13 "
    "uucp:14 cron:16 audio:18 cdrom:19 dialout:20 ftp:21 sshd:22 input:23 tape:26 video:27 "
    "netdev:28 kvm:34 games:35 shadow:42 www-data:82 users:100 ntp:123 utmp:406 ping:999 "
    "nogroup:65533 nobody:65534",
)
ALPINE_TO_3_10 = replace(
    ALPINE,
    users=f"{ALPINE.users} adm:3:4:/var/adm man:13:15:/usr/man postmaster:14:12:/var/mail "
    "at:25:25:/var/spool/cron/atjobs squid:31:31:/var/cache/squid xfs:33:33:/etc/X11/fs "
    "postgres:70:70:/var/lib/postgresql:/bin/sh cyrus:85:12:/usr/cyrus "
    "vpopmail:89:89:/var/vpopmail smmsp:209:209:/var/spool/mqueue",
    groups=f"{ALPINE.groups} man:15 at:25 squid:31 xfs:33 postgres:70 vpopmail:89 smmsp:209",
)
"""The accounts of Alpine up to 3.10, including postgres, which old Dockerfiles rely on."""
DEBIAN = DistroAccounts(
    "/usr/sbin/nologin",
    "root:0:0:/root:/bin/bash daemon:1:1:/usr/sbin bin:2:2:/bin sys:3:3:/dev "
    "sync:4:65534:/bin:/bin/sync games:5:60:/usr/games man:6:12:/var/cache/man "
    "lp:7:7:/var/spool/lpd mail:8:8:/var/mail news:9:9:/var/spool/news uucp:10:10:/var/spool/uucp "
    "proxy:13:13:/bin www-data:33:33:/var/www backup:34:34:/var/backups "
    "list:38:38:/var/list irc:39:39:/run/ircd "
    "_apt:42:65534:/nonexistent nobody:65534:65534:/nonexistent",
    "root:0 daemon:1 bin:2 sys:3 adm:4 tty:5 disk:6 lp:7 mail:8 news:9 uucp:10 man:12 proxy:13 "
    "kmem:15 dialout:20 fax:21 voice:22 cdrom:24 floppy:25 tape:26 sudo:27 audio:29 dip:30 "
    "www-data:33 backup:34 operator:37 list:38 irc:39 src:40 shadow:42 utmp:43 video:44 sasl:45 "
    "plugdev:46 staff:50 games:60 users:100 nogroup:65534",
)


def add_accounts(root: RootBuilder, family: DistroAccounts, extra: Sequence[Account] = ()) -> None:
    """Add /etc/passwd, /etc/group and /etc/shadow, with password login disabled.

    An account in `extra` replaces the distribution's account of the same name.
    """
    extra_names = {name for name, *_ in extra}
    users = [tuple(f"{entry}:{family.login}".split(":")[:5]) for entry in family.users.split()]
    users = [user for user in users if user[0] not in extra_names]
    users += [
        (name, str(number), str(number), home, shell or users[0][4])
        for name, number, home, shell in extra
    ]
    gids = {
        **{
            name: int(number)
            for name, number in (group.split(":") for group in family.groups.split())
        },
        **{name: number for name, number, *_ in extra},
    }
    passwd = "".join(
        f"{name}:x:{uid}:{gid}:{name}:{home}:{shell}\n" for name, uid, gid, home, shell in users
    )
    root.text("etc/passwd", passwd)
    root.text("etc/group", "".join(f"{name}:x:{number}:\n" for name, number in gids.items()))
    # shadow(5): `*` matches no password, and a fixed day of last change keeps the layer
    # reproducible.
    shadow = "".join(f"{name}:*:19000:0:99999:7:::\n" for name, *_ in users)
    root.text("etc/shadow", shadow, 0o640, gid=gids.get("shadow", 0))
