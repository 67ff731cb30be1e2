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


def build_postgres(variant: str = "") -> StandIn:
    """Build the postgres stand-in. Raises Unsupported if its packages are unavailable."""
    major = _postgres_major()
    programs = f"/usr/lib/postgresql/{major}/bin"
    # From 18 on, the official image's volume has a directory for each major version.
    volume, data = "/var/lib/postgresql", f"/var/lib/postgresql/{major}/docker"
    if variant.startswith("17."):
        volume = data = "/var/lib/postgresql/data"

    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        root.text("usr/local/bin/docker-entrypoint.sh", script("postgres-entrypoint.sh"), 0o755)
        root.folder("docker-entrypoint-initdb.d")
        root.folder("var/lib/postgresql", uid=999, gid=999)
        root.folder(volume[1:], 0o1777, uid=999, gid=999)
        root.folder("run/postgresql", 0o3777, uid=999, gid=999)
        sample = "usr/share/postgresql"
        assert any(name.startswith(sample) for name in root.paths())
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
        accounts=(("postgres", 999, "/var/lib/postgresql", "/bin/bash"),),
        # The JIT compiler would pull in 100 MB of LLVM.
        left_out=r".*/llvmjit|.*/bitcode/|.*/postmaster\Z|/usr/share/zoneinfo/(right|posix)/",
        main=f"{programs}/postgres",
        installed=("adduser", "less"),
        finish=finish,
    )
    if "alpine" in variant:
        # The scripts need bash, which the official image includes for the same reason.
        recipe = replace(recipe, packages=(*recipe.packages, "bash"))
        recipe = on_alpine(recipe, ("postgres", 70, "/var/lib/postgresql", "/bin/sh"))
    return build_from_recipe(recipe)


def _mariadb(image: str, command: str) -> StandIn:
    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        root.text("usr/local/bin/docker-entrypoint.sh", script("mariadb-entrypoint.sh"), 0o755)
        if image == "mariadb":
            health = script("mariadb-healthcheck.sh")
            root.text("usr/local/bin/healthcheck.sh", health, 0o755)
        root.folder("docker-entrypoint-initdb.d")
        root.folder("var/lib/mysql", uid=999, gid=999)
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
            extras=("mariadb-client",),
            installed=("adduser", "iproute2", "procps") if image == "mariadb" else (),
            finish=finish,
        )
    )


_MARIADB_LEFT_OUT = (
    r"/usr/bin/(?!(resolveip|my_print_defaults"
    r"|(mariadb|mysql)([-_]?(admin|check|dump|install[-_]db|upgrade))?)$)"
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
