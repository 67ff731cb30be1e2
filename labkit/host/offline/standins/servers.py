"""The nginx, httpd and redis stand-ins, in the official images' layouts."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, on_alpine, script


def _nginx(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
    root.text("docker-entrypoint.sh", script("nginx-entrypoint.sh"), 0o755)
    for name, file in (
        ("15-local-resolvers.envsh", "nginx-resolvers.sh"),
        ("20-envsubst-on-templates.sh", "nginx-templates.sh"),
        ("30-tune-worker-processes.sh", "nginx-workers.sh"),
    ):
        root.text(f"docker-entrypoint.d/{name}", script(file), 0o755)
    root.text("etc/nginx/nginx.conf", script("nginx.conf"))
    site = script("nginx-default.conf")
    root.text("etc/nginx/conf.d/default.conf", site)
    checksum = hashlib.md5(site.encode(), usedforsecurity=False).hexdigest()
    ipv6 = script("nginx-ipv6.sh").replace("@MD5@", checksum)
    root.text("docker-entrypoint.d/10-listen-on-ipv6-by-default.sh", ipv6, 0o755)
    root.text("usr/share/nginx/html/index.html", script("nginx-index.html"))
    root.text("usr/share/nginx/html/50x.html", script("nginx-50x.html"))
    root.folder("usr/lib/nginx/modules")
    root.symlink("etc/nginx/modules", "/usr/lib/nginx/modules")
    # Debian's nginx keeps temporary files in the first directory, the official one in the second.
    root.symlink("var/lib/nginx", "/var/cache/nginx")
    root.folder("var/cache/nginx")
    # Send the server's logs to `docker logs`, as the official image does.
    root.symlink("var/log/nginx/access.log", "/dev/stdout")
    root.symlink("var/log/nginx/error.log", "/dev/stderr")


def build_nginx(variant: str = "") -> StandIn:
    """Build the nginx stand-in. Raises Unsupported if its packages are unavailable."""
    recipe = Recipe(
        "nginx",
        ("nginx", "nginx-common"),
        "the real nginx",
        {
            "Env": [PATH],
            "Entrypoint": ["/docker-entrypoint.sh"],
            "Cmd": ["nginx", "-g", "daemon off;"],
            "ExposedPorts": {"80/tcp": {}},
            "StopSignal": "SIGQUIT",
        },
        (
            'ENTRYPOINT ["/docker-entrypoint.sh"]',
            "EXPOSE 80/tcp",
            "STOPSIGNAL SIGQUIT",
            'CMD ["nginx" "-g" "daemon off;"]',
        ),
        versions={"NGINX_VERSION": "nginx"},
        accounts=(("nginx", 101, "/nonexistent", "/bin/false"),),
        left_out=r"/etc/nginx/(sites-|nginx\.conf|modules-)|/usr/share/nginx/html/|/var/www/",
        main="/usr/sbin/nginx",
        # curl for health checks, envsubst for templates.
        extras=("curl", "gettext-base"),
        only={"gettext-base": r"/usr/bin/envsubst\Z"},
        finish=_nginx,
    )
    if variant == "alpine":
        recipe = on_alpine(recipe, ("nginx", 101, "/var/cache/nginx", "/sbin/nologin"))
    return build_from_recipe(recipe)


_HTTPD = "usr/local/apache2"
_LOADED = (
    "access_compat alias auth_basic authn_core authn_file authz_core authz_groupfile authz_host "
    "authz_user autoindex dir env filter headers mime mpm_event reqtimeout setenvif status"
)
"""The modules that the official image loads. Its httpd.conf comments out the others."""


def _modules(root: RootBuilder) -> str:
    """Return a LoadModule line for each available module."""
    lines = []
    for path in sorted(root.paths()):
        name = path.removeprefix("usr/lib/apache2/modules/mod_")
        if name != path and name.endswith(".so"):
            name = name[:-3]
            prefix = "" if name in _LOADED.split() else "#"
            lines.append(f"{prefix}LoadModule {name}_module modules/mod_{name}.so")
    return "\n".join(lines)


def _httpd(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
    settings = script("httpd.conf").replace("@MODULES@", _modules(root))
    root.text(f"{_HTTPD}/conf/httpd.conf", settings)
    root.text(f"{_HTTPD}/conf/mime.types", script("mime.types"))
    root.symlink("etc/mime.types", f"/{_HTTPD}/conf/mime.types")
    root.text(f"{_HTTPD}/htdocs/index.html", "<html><body><h1>It works!</h1></body></html>\n")
    root.text(f"{_HTTPD}/bin/httpd", script("httpd.sh"), 0o755)
    root.text(f"{_HTTPD}/bin/apachectl", script("apachectl.sh"), 0o755)
    root.text("usr/local/bin/httpd-foreground", script("httpd-foreground.sh"), 0o755)
    for name in ("cgi-bin", "conf/extra", "logs"):
        root.folder(f"{_HTTPD}/{name}")
    root.symlink(f"{_HTTPD}/modules", "/usr/lib/apache2/modules")


def build_httpd(variant: str = "") -> StandIn:
    """Build the httpd stand-in. Raises Unsupported if its package is unavailable."""
    recipe = Recipe(
        "httpd",
        ("apache2-bin",),
        "the real Apache httpd",
        {
            "Env": [
                f"PATH=/usr/local/apache2/bin:{PATH[5:]}",
                "HTTPD_PREFIX=/usr/local/apache2",
            ],
            "Cmd": ["httpd-foreground"],
            "ExposedPorts": {"80/tcp": {}},
            "WorkingDir": "/usr/local/apache2",
            "StopSignal": "SIGWINCH",
        },
        (
            "WORKDIR /usr/local/apache2",
            "STOPSIGNAL SIGWINCH",
            "EXPOSE 80/tcp",
            'CMD ["httpd-foreground"]',
        ),
        versions={"HTTPD_VERSION": "apache2-bin"},
        main="/usr/sbin/apache2",
        extras=("apache2-utils",),
        moved={
            f"/usr/bin/{name}": f"/{_HTTPD}/bin/{name}"
            for name in ("ab", "htdbm", "htdigest", "htpasswd", "logresolve", "rotatelogs")
        },
        finish=_httpd,
    )
    if variant == "alpine":
        recipe = on_alpine(recipe, ("www-data", 82, "/home/www-data", "/sbin/nologin"))
    return build_from_recipe(recipe)


def _redis(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
    root.text("usr/local/bin/docker-entrypoint.sh", script("redis-entrypoint.sh"), 0o755)
    root.text("usr/local/bin/redis-server", script("redis-server.sh"), 0o755)
    root.symlink("usr/bin/redis-sentinel", "redis-server")  # the program checks argv[0]
    root.folder("data", uid=999, gid=999)


def build_redis(variant: str = "") -> StandIn:
    """Build the redis stand-in. Raises Unsupported if its packages are unavailable."""
    recipe = Recipe(
        "redis",
        ("redis-server", "redis-tools"),
        "the real redis",
        {
            "Env": [PATH],
            "Entrypoint": ["docker-entrypoint.sh"],
            "Cmd": ["redis-server"],
            "ExposedPorts": {"6379/tcp": {}},
            "Volumes": {"/data": {}},
            "WorkingDir": "/data",
        },
        (
            "VOLUME [/data]",
            "WORKDIR /data",
            'ENTRYPOINT ["docker-entrypoint.sh"]',
            "EXPOSE 6379/tcp",
            'CMD ["redis-server"]',
        ),
        versions={"REDIS_VERSION": "redis-server"},
        accounts=(("redis", 999, "/data", "/bin/false"),),
        left_out=r"/etc/redis/|/var/lib/redis",
        main="/usr/bin/redis-server",
        finish=_redis,
    )
    if variant == "alpine":
        recipe = on_alpine(recipe)
    return build_from_recipe(recipe)
