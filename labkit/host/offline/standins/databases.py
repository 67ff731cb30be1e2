"""The postgres, mariadb and mysql stand-ins, whose entrypoints initialise the database."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.programs import installed_version
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, on_alpine, script

_MAJORS = ("18", "17", "16", "15", "14", "13")
_POSTGRES_CLIENTS = (
    "clusterdb createdb createuser dropdb dropuser pg_basebackup pg_dump pg_dumpall pg_isready "
    "pg_receivewal pg_recvlogical pg_restore pgbench psql reindexdb vacuumdb vacuumlo"
)
"""The programs that Debian also offers in /usr/bin."""
_DECOMPRESSORS = {"xz-utils": r"/usr/bin/(xz|unxz|xzcat)\Z", "zstd": r"/usr/bin/(un)?zstd(cat)?\Z"}
"""The packages and programs for compressed files in /docker-entrypoint-initdb.d."""


def _postgres_major() -> str:
    """Return the installed PostgreSQL major version, or else that of the host's Debian release."""
    for major in _MAJORS:
        if installed_version(f"postgresql-{major}") is not None:
            return major
    try:
        text = Path("/etc/debian_version").read_text()
    except OSError:
        text = ""
    release = re.match(r"(\d+)", text)
    return {"11": "13", "12": "15", "13": "17"}.get(release[1] if release else "", "15")


def _add_locale(root: RootBuilder) -> None:
    """Add the C.UTF-8 locale, with which the databases are created."""
    directory = Path("/usr/lib/locale/C.utf8")
    for path in sorted(directory.rglob("*")) if directory.is_dir() else ():
        if path.is_file():
            root.copy(path, str(path), 0o644)


def _add_sample_settings(root: RootBuilder, major: str, share: str) -> None:
    """Make every new database listen on all addresses, also one from a user's own initdb."""
    sample = f"usr/share/postgresql/{major}/postgresql.conf.sample"
    text = re.sub(
        r"(?m)^#listen_addresses .*", "listen_addresses = '*'", root.read(sample).decode()
    )
    root.text(sample, text)
    root.symlink(f"{share}/postgresql/postgresql.conf.sample", f"/{sample}")


def build_postgres(variant: str = "") -> StandIn:
    """Build the postgres stand-in. Raises Unsupported if its packages are unavailable."""
    major = _postgres_major()
    programs = f"/usr/lib/postgresql/{major}/bin"
    is_alpine = "alpine" in variant
    uid = 70 if is_alpine else 999
    # From 18 on, the official image's volume has a directory for each major version.
    volume, data = "/var/lib/postgresql", f"/var/lib/postgresql/{major}/docker"
    if variant.startswith("17."):
        volume = data = "/var/lib/postgresql/data"

    def finish(root: RootBuilder, _packages: Sequence[DebianPackage]) -> None:
        root.text("usr/local/bin/docker-entrypoint.sh", script("postgres-entrypoint.sh"), 0o755)
        root.folder("docker-entrypoint-initdb.d")
        for directory in ("var/lib/postgresql", volume):
            root.folder(directory, 0o1777, uid=uid, gid=uid)
        root.folder("run/postgresql", 0o3777, uid=uid, gid=uid)
        # A login shell resets PATH. Alpine's image has every program in one usual directory.
        for path in sorted(root.paths()):
            directory, _, name = f"/{path}".rpartition("/")
            if directory == programs and (is_alpine or name in _POSTGRES_CLIENTS.split()):
                root.symlink(f"{'usr/local/bin' if is_alpine else 'usr/bin'}/{name}", f"/{path}")
        _add_sample_settings(root, major, "usr/local/share" if is_alpine else "usr/share")
        _add_locale(root)

    recipe = Recipe(
        "postgres",
        (f"postgresql-{major}", f"postgresql-client-{major}", "tzdata"),
        "the real PostgreSQL",
        {
            "Env": [
                f"PATH={PATH[5:]}:{programs}",
                "LANG=C.UTF-8",
                f"PG_MAJOR={major}",
                f"PGDATA={data}",
            ],
            "Entrypoint": ["docker-entrypoint.sh"],
            "Cmd": ["postgres"],
            "ExposedPorts": {"5432/tcp": {}},
            "Volumes": {volume: {}},
            "StopSignal": "SIGINT",
        },
        (
            f"VOLUME [{volume}]",
            'ENTRYPOINT ["docker-entrypoint.sh"]',
            "STOPSIGNAL SIGINT",
            "EXPOSE 5432/tcp",
            'CMD ["postgres"]',
        ),
        versions={"PG_VERSION": f"postgresql-{major}"},
        accounts=(("postgres", uid, "/var/lib/postgresql", "/bin/bash"),),
        # The JIT compiler would pull in 100 MB of LLVM.
        left_out=r".*/llvmjit|.*/bitcode/|.*/postmaster\Z|/usr/share/zoneinfo/(right|posix)/",
        main=f"{programs}/postgres",
        # The wrapper lets initdb run under a user ID without an account.
        extras=("libnss-wrapper", *_DECOMPRESSORS),
        only=_DECOMPRESSORS,
        installed=("adduser", "less"),
        finish=finish,
    )
    if is_alpine:
        # The scripts need bash, which the official image includes for the same reason.
        recipe = replace(recipe, packages=(*recipe.packages, "bash"))
        recipe = on_alpine(recipe, ("postgres", uid, "/var/lib/postgresql", "/bin/sh"))
    return build_from_recipe(recipe)


def _mariadb(image: str, command: str) -> StandIn:
    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        root.text("usr/local/bin/docker-entrypoint.sh", script("mariadb-entrypoint.sh"), 0o755)
        if image == "mariadb":
            health = script("mariadb-healthcheck.sh")
            root.text("usr/local/bin/healthcheck.sh", health, 0o755)
        root.folder("docker-entrypoint-initdb.d")
        root.folder("var/lib/mysql", 0o1777 if image == "mysql" else 0o755, uid=999, gid=999)
        root.folder("run/mysqld", 0o1777, uid=999, gid=999)
        for old, new in (("mysqld", "mariadbd"), ("mysql", "mariadb")):
            path = f"usr/{'sbin' if old == 'mysqld' else 'bin'}/{old}"
            if path not in root:
                root.symlink(path, new)
        root.text("etc/mysql/my.cnf", _MY_CNF)
        root.folder("etc/mysql/conf.d")
        _add_locale(root)

    return build_from_recipe(
        Recipe(
            image,
            ("mariadb-server-core", "mariadb-client-core"),
            "the real MariaDB",
            {
                "Env": [PATH, "LANG=C.UTF-8", f"LABKIT_STANDS_IN_FOR={image}"],
                "Entrypoint": ["docker-entrypoint.sh"],
                "Cmd": [command],
                "ExposedPorts": {"3306/tcp": {}},
                "Volumes": {"/var/lib/mysql": {}},
            },
            (
                "VOLUME [/var/lib/mysql]",
                'ENTRYPOINT ["docker-entrypoint.sh"]',
                "EXPOSE 3306/tcp",
                f'CMD ["{command}"]',
            ),
            accounts=(("mysql", 999, "/var/lib/mysql", "/bin/false"),),
            # Each client program is 5 MB.
            left_out=_MARIADB_LEFT_OUT,
            main="/usr/sbin/mariadbd",
            extras=("mariadb-client", *_DECOMPRESSORS),
            only=_DECOMPRESSORS,
            installed=("adduser", "iproute2", "procps") if image == "mariadb" else (),
            finish=finish,
        )
    )


_MARIADB_LEFT_OUT = (
    r"/usr/bin/(?!(resolveip|my_print_defaults|(un)?(xz|zstd)(cat)?"
    r"|(mariadb|mysql)([-_]?(admin|check|dump|install[-_]db|tzinfo[-_]to[-_]sql|upgrade))?)$)"
)
_MY_CNF = """# Part of labkit's stand-in for MariaDB.
[mariadbd]
datadir = /var/lib/mysql
socket = /run/mysqld/mysqld.sock
pid-file = /run/mysqld/mysqld.pid
bind-address = *
skip-name-resolve

[client-server]
socket = /run/mysqld/mysqld.sock

!includedir /etc/mysql/conf.d/
"""


def build_mariadb() -> StandIn:
    """Build the mariadb stand-in. Raises Unsupported if its packages are unavailable."""
    return _mariadb("mariadb", "mariadbd")


def build_mysql() -> StandIn:
    """Build the mysql stand-in from MariaDB, as Debian has no MySQL. May raise Unsupported."""
    return _mariadb("mysql", "mysqld")
