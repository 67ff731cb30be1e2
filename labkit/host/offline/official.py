"""The properties of the official images that Dockerfiles and Compose files depend on.

They are taken from each image's public Dockerfile and description. `docs/images.md` shows the
table, and tests/lab/host/offline checks that each stand-in has everything except what
`lacks` names.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace


@dataclass(frozen=True, slots=True)
class OfficialImage:
    """The properties of one official image. Lists are space-separated strings."""

    programs: str = ""
    """Programs on PATH."""
    places: str = ""
    """Files and directories; `*` stands for a version."""
    accounts: str = ""
    """NAME:UID:GID."""
    variables: str = ""
    """Environment variables other than PATH."""
    command: str = ""
    """The entrypoint and command, as one command line."""
    ports: str = ""
    volumes: str = ""
    folder: str = ""
    """The working directory, if the image sets one."""
    stop_signal: str = ""
    without: str = ""
    """Programs that the official image does not include."""
    lacks: Mapping[str, str] | None = None
    """Programs that the stand-in lacks, each with a way to get or replace it."""


_APT = "apt-get install brings it"
_FULL = "gcc git make wget"
"""Programs that `slim` images omit. A stand-in copies them from the host or fetches them with apt;
if both fail, its label lists them as missing.
"""
_NOT_IN_DEBIAN = "curl ip less ping ps"
_DEBIAN = OfficialImage(
    "bash apt-get dpkg useradd perl",
    "/run/lock /usr/share/zoneinfo/UTC",
    "www-data:33:33 nobody:65534:65534",
    command="/bin/bash",
    without=f"adduser {_NOT_IN_DEBIAN}",
)
_POSTGRES = OfficialImage(
    "postgres psql pg_dump pg_restore pg_isready createdb initdb",
    "/docker-entrypoint-initdb.d /var/run/postgresql /usr/share/zoneinfo/UTC",
    "postgres:999:999",
    "LANG PGDATA PG_MAJOR PG_VERSION",
    "docker-entrypoint.sh postgres",
    "5432/tcp",
    "/var/lib/postgresql",
    stop_signal="SIGINT",
    lacks={"gosu": f"{_APT}; setpriv is there"},
)
_NGINX = OfficialImage(
    "nginx curl envsubst",
    "/docker-entrypoint.d /etc/nginx/conf.d/default.conf /etc/nginx/mime.types /etc/nginx/modules "
    "/etc/nginx/fastcgi_params /usr/share/nginx/html/index.html /var/cache/nginx",
    "nginx:101:101",
    "NGINX_VERSION",
    "/docker-entrypoint.sh nginx -g daemon off;",
    "80/tcp",
    stop_signal="SIGQUIT",
)
_REDIS = OfficialImage(
    "redis-server redis-cli redis-benchmark redis-sentinel redis-check-aof",
    "/data",
    "redis:999:999",
    "REDIS_VERSION",
    "docker-entrypoint.sh redis-server",
    "6379/tcp",
    "/data",
    "/data",
)
_PYTHON = OfficialImage(
    "python python3 pip pip3 pydoc3 python3-config",
    "/usr/local/bin/python3.* /usr/local/lib/python3.*/site-packages/pip "
    "/usr/local/include/python3.*/Python.h /etc/ssl/certs/ca-certificates.crt",
    variables="LANG PYTHON_VERSION",
    command="python3",
)
_NODE = OfficialImage(
    "node nodejs npm npx",
    "/usr/local/bin/node /usr/local/lib/node_modules/npm /home/node",
    "node:1000:1000",
    "NODE_VERSION",
    "docker-entrypoint.sh node",
)
_HTTPD = OfficialImage(
    "httpd httpd-foreground apachectl htpasswd rotatelogs ab",
    "/usr/local/apache2/conf/httpd.conf /usr/local/apache2/conf/extra /usr/local/apache2/logs "
    "/usr/local/apache2/htdocs/index.html /usr/local/apache2/modules/mod_rewrite.so",
    "www-data:33:33",
    "HTTPD_PREFIX HTTPD_VERSION",
    "httpd-foreground",
    "80/tcp",
    folder="/usr/local/apache2",
    stop_signal="SIGWINCH",
)
_MARIADB = OfficialImage(
    "mariadbd mariadb mariadb-dump mariadb-admin healthcheck.sh",
    "/docker-entrypoint-initdb.d /etc/mysql/conf.d /run/mysqld",
    "mysql:999:999",
    "LANG",
    "docker-entrypoint.sh mariadbd",
    "3306/tcp",
    "/var/lib/mysql",
)

FACTS: Mapping[str, OfficialImage] = {
    "alpine": OfficialImage("sh apk adduser wget nc ping",
                       "/etc/alpine-release /etc/apk /var/empty /var/opt /media/usb",
                       "operator:11:0 nobody:65534:65534", command="/bin/sh"),
    "alpine:3.10": OfficialImage("sh apk adduser wget nc ping", "/etc/alpine-release "
    "/etc/apk /var/opt",
                            "operator:11:0 postgres:70:70", command="/bin/sh"),
    "bash": OfficialImage(
        "sh bash apk", "/usr/local/bin/bash /usr/local/bin/docker-entrypoint.sh",
        variables="_BASH_VERSION", command="docker-entrypoint.sh bash",
    ),
    "buildpack-deps": OfficialImage(
        f"{_FULL} curl g++ file patch pg_config unzip", "/usr/include/openssl /usr/include/zlib.h "
        "/etc/ssl/certs/ca-certificates.crt", command="/bin/bash",
    ),
    "busybox": OfficialImage("sh adduser wget nc ping", "/bin/busybox",
                        "operator:37:37 www-data:33:33", command="sh"),
    "debian": _DEBIAN,
    "debian:12": replace(_DEBIAN, programs=f"{_DEBIAN.programs} adduser", without=_NOT_IN_DEBIAN),
    "gcc": OfficialImage("gcc g++ cc make git", "/usr/include/stdio.h", command="bash"),
    "httpd": _HTTPD,
    "httpd:alpine": OfficialImage(
        _HTTPD.programs, _HTTPD.places, "www-data:82:82", _HTTPD.variables, _HTTPD.command,
        _HTTPD.ports, folder=_HTTPD.folder, stop_signal=_HTTPD.stop_signal,
    ),
    "mariadb": _MARIADB,
    "nginx": _NGINX,
    "nginx:alpine": _NGINX,
    "node": OfficialImage(
        f"{_NODE.programs} {_FULL}", _NODE.places, _NODE.accounts, _NODE.variables, _NODE.command,
    ),
    "node:slim": replace(_NODE, without=f"{_FULL} {_NOT_IN_DEBIAN} corepack yarn"),
    "node:24-slim": replace(_NODE, programs=f"{_NODE.programs} adduser corepack yarn yarnpkg"),
    "node:alpine": _NODE,
    "php:apache": OfficialImage(
        "php a2enmod apache2-foreground docker-php-ext-install gcc make",
        "/etc/apache2/sites-available/000-default.conf /usr/local/etc/php/conf.d /var/www/html",
        "www-data:33:33", "PHP_INI_DIR PHP_VERSION APACHE_CONFDIR",
        "docker-php-entrypoint apache2-foreground", "80/tcp", folder="/var/www/html",
        stop_signal="SIGWINCH", lacks={"pecl": "the usual extensions are loaded"},
    ),
    "postgres": _POSTGRES,
    "postgres:17": replace(_POSTGRES, volumes="/var/lib/postgresql/data"),
    "postgres:alpine": OfficialImage(
        _POSTGRES.programs, _POSTGRES.places, "postgres:70:70", _POSTGRES.variables,
        _POSTGRES.command, _POSTGRES.ports, _POSTGRES.volumes, stop_signal=_POSTGRES.stop_signal,
        lacks={"gosu": "setpriv is there"},
    ),
    "python": replace(_PYTHON, programs=f"{_PYTHON.programs} {_FULL}"),
    "python:slim": replace(_PYTHON, programs=f"{_PYTHON.programs} adduser",
                           without=f"{_FULL} {_NOT_IN_DEBIAN}"),
    "python:alpine": _PYTHON,
    "redis": _REDIS,
    "redis:alpine": _REDIS,
    "ubuntu": OfficialImage("bash apt-get dpkg useradd perl", "/run/lock", "www-data:33:33",
                       command="/bin/bash", without="adduser curl ip ping"),
}  # fmt: skip
"""The properties by image and variant. Unlisted images contain little more than one program."""
