"""The php stand-in (with Apache or CLI only) in the official image's layout, and wordpress."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.programs import installed_version
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, script

_EXTENSIONS = ("curl", "gd", "intl", "mbstring", "mysql", "opcache", "pgsql", "readline", "sqlite3",
          "xml", "zip")  # fmt: skip
_ENABLED = (
    "access_compat alias auth_basic authn_core authn_file authz_core authz_host authz_user "
    "autoindex deflate dir env filter mime mpm_prefork negotiation reqtimeout setenvif status"
)
_SETTINGS = "usr/local/etc/php/conf.d"


def _php_version() -> str:
    """Return the installed PHP version, or else that of the host's Debian release."""
    for version in ("8.4", "8.2", "7.4"):
        if installed_version(f"php{version}-common") is not None:
            return version
    try:
        release = Path("/etc/debian_version").read_text().partition(".")[0].strip()
    except OSError:
        release = ""
    return {"11": "7.4", "13": "8.4"}.get(release, "8.2")


def _enable_modules(root: RootBuilder, version: str) -> None:
    """Enable PHP's extensions in the official image's conf.d, as Debian's postinst would."""
    ini_files = {}
    for path in root.paths():
        if match := re.fullmatch(r"usr/lib/php/\d+/(\w+)\.so", path):
            name = match[1]
            # Extensions that others depend on load first.
            priority = 10 if name in ("mysqlnd", "opcache", "pdo", "xml") else 20
            ini_files[f"{priority}-{name}"] = (
                # OPcache hooks into the engine, and PHP loads it only as a zend_extension.
                f"{'zend_' if name == 'opcache' else ''}extension={name}.so\n"
            )
    for name, text in ini_files.items():
        root.text(f"{_SETTINGS}/{name}.ini", text)
    for program in ("apache2", "cli"):
        root.symlink(f"etc/php/{version}/{program}/conf.d", f"/{_SETTINGS}")
        root.symlink(f"etc/php/{version}/{program}/php.ini", "/usr/local/etc/php/php.ini")
    for kind in ("development", "production"):
        name = f"usr/lib/php/{version}/php.ini-{kind}"
        if name in root:
            root.symlink(f"usr/local/etc/php/php.ini-{kind}", f"/{name}")


def _enable_apache(root: RootBuilder, version: str) -> None:
    """Enable Apache's default modules, site and settings, as a2enmod, a2ensite and
    a2enconf would.
    """
    for name in (*_ENABLED.split(), f"php{version}"):
        for suffix in ("load", "conf"):
            if f"etc/apache2/mods-available/{name}.{suffix}" in root:
                link = f"etc/apache2/mods-enabled/{name}.{suffix}"
                root.symlink(link, f"../mods-available/{name}.{suffix}")
    root.symlink(
        "etc/apache2/sites-enabled/000-default.conf", "../sites-available/000-default.conf"
    )
    root.text("etc/apache2/conf-available/docker-php.conf", script("php-apache.conf"))
    root.symlink("etc/apache2/conf-enabled/docker-php.conf", "../conf-available/docker-php.conf")
    for kind in ("conf", "mod", "site"):
        for command in ("a2en", "a2dis"):
            root.text(f"usr/sbin/{command}{kind}", script("apache-enable.sh"), 0o755)
    # As in the official image, the container's APACHE_RUN_USER and the like override Debian's.
    defaults = root.read("etc/apache2/envvars").decode()
    root.text("etc/apache2/envvars", re.sub(r"(?m)^(export (\w+))=(.*)", r"\1=${\2:-\3}", defaults))
    root.text("etc/mime.types", script("mime.types"))
    root.text("usr/local/bin/apache2-foreground", script("apache2-foreground.sh"), 0o755)
    for name in ("access", "error", "other_vhosts_access"):
        root.symlink(
            f"var/log/apache2/{name}.log", "/dev/stderr" if name == "error" else "/dev/stdout"
        )
    for name in ("run/apache2", "run/lock/apache2", "var/cache/apache2"):
        root.folder(name, 0o1777, uid=33, gid=33)


def _recipe(image: str, variant: str) -> Recipe:
    version = _php_version()

    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        root.symlink("usr/local/bin/php", f"/usr/bin/php{version}")
        _enable_modules(root, version)
        for name in ("configure", "enable", "install"):
            root.text(f"usr/local/bin/docker-php-ext-{name}", script("php-extension.sh"), 0o755)
        root.text("usr/local/bin/docker-php-entrypoint", script("php-entrypoint.sh"), 0o755)
        root.folder("var/www/html", 0o1777, uid=33, gid=33)
        if variant != "cli":
            _enable_apache(root, version)

    recipe = Recipe(
        image,
        (
            f"php{version}-cli",
            f"php{version}-common",
            *(f"php{version}-{extension}" for extension in _EXTENSIONS),
        ),
        "the real PHP",
        {
            "Env": [PATH, "PHP_INI_DIR=/usr/local/etc/php"],
            "Entrypoint": ["docker-php-entrypoint"],
            "Cmd": ["php", "-a"],
        },
        ('ENTRYPOINT ["docker-php-entrypoint"]', 'CMD ["php" "-a"]'),
        base="buildpack",
        variant=variant,
        versions={"PHP_VERSION": f"php{version}-common"},
        left_out=r"/var/www/html/|/usr/sbin/a2|/usr/share/apache2/(icons|default-site)/",
        main=f"/usr/bin/php{version}",
        extras=("curl",),
        finish=finish,
    )
    if variant == "cli":
        return recipe
    return replace(
        recipe,
        packages=(*recipe.packages, f"libapache2-mod-php{version}", "apache2", "apache2-bin",
                  "apache2-data", "apache2-utils"),
        summary="the real PHP in Apache",
        defaults={
            "Env": [
                *recipe.defaults["Env"],
                "APACHE_CONFDIR=/etc/apache2",
                "APACHE_ENVVARS=/etc/apache2/envvars",
            ],
            "Entrypoint": ["docker-php-entrypoint"],
            "Cmd": ["apache2-foreground"],
            "ExposedPorts": {"80/tcp": {}},
            "WorkingDir": "/var/www/html",
            "StopSignal": "SIGWINCH",
        },
        steps=(
            'ENTRYPOINT ["docker-php-entrypoint"]',
            "STOPSIGNAL SIGWINCH",
            "WORKDIR /var/www/html",
            "EXPOSE 80/tcp",
            'CMD ["apache2-foreground"]',
        ),
    )  # fmt: skip


def build_php(variant: str = "") -> StandIn:
    """Build the php stand-in. Raises Unsupported if its packages are unavailable."""
    # A tag without a variant selects the CLI image.
    return build_from_recipe(_recipe("php", variant or "cli"))


def build_wordpress() -> StandIn:
    """Build the wordpress stand-in on the php one. Raises Unsupported if packages are missing."""
    recipe = _recipe("wordpress", "apache")
    php = recipe.finish

    def finish(root: RootBuilder, packages: Sequence[DebianPackage]) -> None:
        php(root, packages)
        root.text("usr/local/bin/docker-entrypoint.sh", script("wordpress-entrypoint.sh"), 0o755)
        root.text("usr/share/wordpress/wp-config-docker.php", script("wordpress-config.php"))
        root.symlink("usr/src/wordpress", "/usr/share/wordpress")
        root.text(f"{_SETTINGS}/error-logging.ini", "display_errors = Off\nlog_errors = On\n")
        for name in ("expires", "remoteip", "rewrite"):
            root.symlink(f"etc/apache2/mods-enabled/{name}.load", f"../mods-available/{name}.load")

    return build_from_recipe(
        replace(
            recipe,
            packages=(*recipe.packages, "wordpress", "wordpress-theme-twentytwentythree",
                      "libjs-cropper", "libjs-underscore", "php-getid3"),
            summary="Debian's WordPress",
            defaults={
                **recipe.defaults,
                "Entrypoint": ["docker-entrypoint.sh"],
                "Volumes": {"/var/www/html": {}},
            },
            steps=("VOLUME [/var/www/html]", 'ENTRYPOINT ["docker-entrypoint.sh"]',
                   'CMD ["apache2-foreground"]'),
            left_out=rf"{recipe.left_out}|/usr/share/wordpress/wp-config\.php",
            finish=finish,
        )
    )  # fmt: skip
