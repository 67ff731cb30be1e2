"""The bash, registry (the reference server) and docker (client only) stand-ins."""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import Unsupported
from labkit.host.offline.host_files.apt_packages import DebianPackage
from labkit.host.offline.host_files.elf import library_closure, read_program
from labkit.host.offline.host_files.programs import package_of
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.package_index.wheels import installed_files
from labkit.host.offline.standins.alpine import build_alpine
from labkit.host.offline.standins.common import PATH, StandIn
from labkit.host.offline.standins.python import python_packages
from labkit.host.offline.standins.recipe import Recipe, build_from_recipe, script

_REGISTRY_DEPENDENCIES = (
    "aiohappyeyeballs", "aiohttp", "aiosignal", "attrs", "bcrypt", "frozenlist", "idna",
    "multidict", "propcache", "typing-extensions", "yarl",
)  # fmt: skip
_CLIENTS = ("/usr/bin/docker", "/usr/local/bin/docker")


def build_bash() -> StandIn:
    """Build the bash stand-in: bash in /usr/local/bin on the alpine base, which has only sh.

    Raises Unsupported if its package is unavailable.
    """

    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        root.text("usr/local/bin/docker-entrypoint.sh", script("bash-entrypoint.sh"), 0o755)

    return build_from_recipe(
        Recipe(
            "bash",
            ("bash", "ncurses-base"),
            "the real bash",
            {"Env": [PATH], "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["bash"]},
            ('ENTRYPOINT ["docker-entrypoint.sh"]', 'CMD ["bash"]'),
            base="alpine",
            versions={"_BASH_VERSION": "bash"},
            left_out=r"/etc/|/usr/(?!share/terminfo/)|/bin/(?!bash\Z)",
            main="/usr/local/bin/bash",
            moved={"/bin/bash": "/usr/local/bin/bash"},
            finish=finish,
        )
    )


def _registry(root: RootBuilder) -> None:
    root.symlink("bin/registry", "/usr/bin/docker-registry")


def registry_modules() -> list[str]:
    """Return labkit's source files in the directories that its registry server imports from."""
    package = Path(__file__).parents[3]
    directories = (
        "",
        "base",
        *(f"base/{group}" for group in ("dockerapi", "files", "lab", "linux", "network", "output")),
        "daemon",
        "daemon/common",
        "daemon/http",
        "daemon/api",
        "daemon/api/registry",
    )
    paths = [path for directory in directories for path in (package / directory).glob("*.py")]
    return sorted(str(path.relative_to(package.parent)) for path in paths)


def _own_registry(root: RootBuilder) -> None:
    """Add labkit's registry server and its dependencies under /usr/lib/labkit."""
    home = "usr/lib/labkit"
    needed = [item for name in _REGISTRY_DEPENDENCIES for item in installed_files(name)]
    for relative, path in needed:
        root.copy(path, f"{home}/{relative}")
    libraries, _absent = library_closure(
        path for relative, path in needed if relative.endswith(".so")
    )
    for library in libraries:
        if str(library).strip("/") not in root:
            root.copy(Path(os.path.realpath(library)), str(library), 0o755)
    package = Path(__file__).parents[3]
    for relative in registry_modules():
        root.copy(package.parent / relative, f"{home}/{relative}")
    root.text("bin/registry", script("registry-own.sh"), 0o755)


def build_registry(variant: str = "") -> StandIn:
    """Build the registry stand-in from Debian's docker-registry, or else labkit's own server.

    docker-registry is the official image's program, in Debian's version. It has the configuration
    of `registry:3`, or with a variant, of `registry:2`. Raises Unsupported if neither it nor Python
    is available.
    """
    try:
        return _registry_of(("docker-registry",), "the real registry", _registry, variant)
    except Unsupported:
        packages = python_packages()
        summary = "labkit's own registry server (docker-registry cannot be had)"
        return _registry_of(packages, summary, _own_registry, variant)


def _registry_of(
    packages: tuple[str, ...],
    summary: str,
    add_server: Callable[[RootBuilder], None],
    variant: str,
) -> StandIn:
    program = packages[0].removesuffix("-minimal")
    config_path, config = "/etc/docker/registry/config.yml", script("registry.yml")
    if not variant:
        config_path = "/etc/distribution/config.yml"
        config = config.replace("storage:\n", "storage:\n  delete:\n    enabled: true\n")

    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        add_server(root)
        root.text("entrypoint.sh", script("registry-entrypoint.sh"), 0o755)
        root.text(config_path.lstrip("/"), config)
        root.folder("var/lib/registry")

    return build_from_recipe(
        Recipe(
            "registry",
            packages,
            summary,
            {
                "Env": [PATH],
                "Entrypoint": ["/entrypoint.sh"],
                "Cmd": [config_path],
                "ExposedPorts": {"5000/tcp": {}},
                "Volumes": {"/var/lib/registry": {}},
            },
            (
                "VOLUME [/var/lib/registry]",
                "EXPOSE 5000/tcp",
                'ENTRYPOINT ["/entrypoint.sh"]',
                f'CMD ["{config_path}"]',
            ),
            base="alpine",
            left_out=r"/etc/docker/|.*/__pycache__/|/usr/share/(applications|pixmaps)/",
            main=f"/usr/bin/{program}",
            finish=finish,
        )
    )


def _docker_defaults() -> tuple[dict[str, object], tuple[str, ...]]:
    return (
        {"Env": [PATH], "Entrypoint": ["docker-entrypoint.sh"], "Cmd": ["sh"]},
        ('ENTRYPOINT ["docker-entrypoint.sh"]', 'CMD ["sh"]'),
    )


def build_docker() -> StandIn:
    """Build the docker stand-in from the host's client if it is static, or else from Debian's.

    Raises Unsupported if neither is available.
    """
    defaults, steps = _docker_defaults()

    def finish(root: RootBuilder, _: Sequence[DebianPackage]) -> None:
        root.text("usr/local/bin/docker-entrypoint.sh", script("docker-entrypoint.sh"), 0o755)

    for location in _CLIENTS:
        path = Path(location)
        program = read_program(path)
        if program is not None and not program.needed:
            base = build_alpine()
            root = RootBuilder()
            root.copy(path, "usr/local/bin/docker", 0o755)
            finish(root, ())
            source = package_of(path, ("docker-cli", "docker.io"))
            summary = f"the docker client of this machine ({source}), without a daemon"
            return StandIn(root, [*base.sources, source], summary, defaults, steps, base)
    recipe = Recipe(
        "docker",
        ("docker-cli",),
        "the docker client",
        defaults,
        steps,
        base="alpine",
        left_out=r"(?!/usr/bin/docker\Z)",
        main="/usr/bin/docker",
        finish=finish,
    )
    try:
        return build_from_recipe(recipe)
    except Unsupported:
        # Before Debian 13, one package has both the client and the daemon.
        return build_from_recipe(replace(recipe, packages=("docker.io",)))
