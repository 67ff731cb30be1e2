"""The stand-ins' entry points behave as the sources of the official images' say.

Each server starts as root and as another user, for the first time and again.
"""

from __future__ import annotations

import gzip
import lzma
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.lab.conftest import Lab

from .test_catalog_servers import fetch, no_containers_stay, servers, until
from .test_official_facts import pull

__all__ = ["no_containers_stay", "servers"]
pytestmark = [pytest.mark.release]

INIT = "/docker-entrypoint-initdb.d"
STRANGER = "4321:4321"
"""A user without an account in any image."""


def mount(directory: Path, target: str, files: Mapping[str, str | bytes]) -> tuple[str, str]:
    """Write files, and return the option that mounts them. A script with `#!` is executable."""
    source = directory / target.strip("/").replace("/", "-")
    source.mkdir()
    for name, content in files.items():
        data = content.encode() if isinstance(content, str) else content
        (source / name).parent.mkdir(parents=True, exist_ok=True)
        (source / name).write_bytes(data)
        (source / name).chmod(0o755 if data.startswith(b"#!") else 0o644)
    return "-v", f"{source}:{target}"


def root_only_secret(directory: Path, text: str) -> tuple[str, str]:
    (directory / "secret").write_text(f"{text}\n")
    (directory / "secret").chmod(0o400)
    return "-v", f"{directory / 'secret'}:/secret:ro"


def start(lab: Lab, image: str, *options: str, command: str = "", name: str = "it") -> None:
    pull(lab, image)
    lab.ok("run", "-d", "--name", name, *options, image, *command.split())


def failure(lab: Lab, image: str, *options: str, command: str = "") -> str:
    pull(lab, image)
    result = lab.docker("run", "--rm", *options, image, *command.split(), timeout_s=60)
    assert result.returncode == 1, result
    return result.stderr


def env(**variables: str) -> list[str]:
    return [f"--env={name}={value}" for name, value in variables.items()]


def psql(lab: Lab, query: str, *options: str) -> str:
    client = ("env", "PGPASSWORD=pw", "psql", "-h", "127.0.0.1", "-U", "postgres", *options)
    return until(lab, "it", *client, "-tAc", query).strip()


def mysql(lab: Lab, query: str, *options: str, name: str = "it") -> str:
    client = ("mysql", "-h127.0.0.1", "-uroot", "-ppw", *options)
    return until(lab, name, *client, "-Ne", query).strip()


@pytest.mark.parametrize("image", ["postgres:17", "postgres:17-alpine"])
@pytest.mark.parametrize("user", ["0", "postgres", STRANGER])
def test_postgres_starts_and_restarts_after_fsgroup(servers: Lab, image: str, user: str) -> None:
    data = "/var/lib/postgresql/data/pgdata"
    start(servers, image, "--user", user, *env(POSTGRES_PASSWORD="pw", PGDATA=data))
    psql(servers, "create table t as select 7")
    servers.ok("exec", "-u0", "it", "chmod", "g+rwxs", data)  # as the kubelet does at each mount
    servers.ok("restart", "it")
    assert psql(servers, "select * from t") == "7"
    assert servers.ok("exec", "it", "stat", "-c%a", data) == "700\n"


@pytest.mark.parametrize("image", ["postgres:17", "postgres:17-alpine"])
def test_postgres_programs_run_without_a_database(servers: Lab, image: str) -> None:
    pull(servers, image)
    for command in (["--version"], ["su", "-", "postgres", "-c", "psql --version"]):
        assert "(PostgreSQL)" in servers.ok("run", "--rm", image, *command)


def test_postgres_gives_init_files_its_settings_and_options(servers: Lab, tmp_path: Path) -> None:
    files = {
        "1.sh": '#!/bin/sh\npsql -U "$POSTGRES_USER" -d "$POSTGRES_DB" -c "create table t(x text)"',
        "2.sh": "docker_process_sql -c \"insert into t values ('$HOME')\"",
        "3.sql": "insert into t select current_setting('work_mem');",
        "4.sql.gz": gzip.compress(b"insert into t values ('gz');"),
        "5.sql.xz": lzma.compress(b"insert into t values ('xz');"),
        "notes.txt": "",
    }
    settings = env(
        POSTGRES_PASSWORD_FILE="/secret",
        POSTGRES_INITDB_ARGS="--auth-local='scram-sha-256' --data-checksums",
        POSTGRES_INITDB_WALDIR="/wal",
    )
    mounts = (*mount(tmp_path, INIT, files), *root_only_secret(tmp_path, "pw"))
    start(servers, "postgres:17", *mounts, *settings, command="-c work_mem=9MB")
    assert psql(servers, "select * from t").split() == ["/var/lib/postgresql", "9MB", "gz", "xz"]
    assert servers.ok("exec", "it", "readlink", "/var/lib/postgresql/data/pg_wal") == "/wal\n"


def test_postgres_initializes_with_a_clients_variables(servers: Lab) -> None:
    settings = env(POSTGRES_PASSWORD="pw", POSTGRES_DB="template1", PGHOST="db", PGPORT="6000")
    start(servers, "postgres:17", *settings, command="-c password_encryption=md5")
    assert psql(servers, "select auth_method from pg_hba_file_rules").split()[-1] == "md5"


@pytest.mark.parametrize(("name", "text"), [("a.sql", "wrong;"), ("a.sh", "false\ntrue")])
def test_postgres_stops_at_a_failing_init_file(
    servers: Lab, tmp_path: Path, name: str, text: str
) -> None:
    pull(servers, "postgres:17")
    options = (*mount(tmp_path, INIT, {name: text}), *env(POSTGRES_PASSWORD="pw"))
    result = servers.docker("run", "--rm", *options, "postgres:17", timeout_s=60)
    assert result.returncode != 0
    assert f"{INIT}/{name}" in result.stdout
    assert "init process complete" not in result.stdout


@pytest.mark.parametrize(
    ("image", "volume"),
    [("postgres:18", "new:/var/lib/postgresql"), ("postgres:17", "old:/var/lib/postgresql/data")],
)
def test_postgres_keeps_its_database_in_the_volume(servers: Lab, image: str, volume: str) -> None:
    for message in ("init process complete", "Skipping initialization"):
        start(servers, image, "-v", volume, *env(POSTGRES_PASSWORD="pw"))
        psql(servers, "select 1")
        assert message in servers.ok("logs", "it")
        servers.ok("rm", "-f", "it")


def test_postgres_18_refuses_a_volume_at_the_earlier_path(servers: Lab) -> None:
    options = ("-v", "rows:/var/lib/postgresql/data", *env(POSTGRES_PASSWORD="pw"))
    assert "use postgres:17" in failure(servers, "postgres:18", *options)


def test_postgres_18_refuses_the_data_of_another_version(servers: Lab, tmp_path: Path) -> None:
    volume = mount(tmp_path, "/var/lib/postgresql", {"9/docker/PG_VERSION": "9"})
    assert "9/docker" in failure(servers, "postgres:18", *volume, *env(POSTGRES_PASSWORD="pw"))


@pytest.mark.parametrize(
    ("image", "user"), [("mariadb", "0"), ("mariadb", "mysql"), ("mysql", STRANGER)]
)
def test_mariadb_starts_and_restarts(servers: Lab, image: str, user: str) -> None:
    settings = env(MYSQL_ROOT_PASSWORD="pw", MYSQL_DATABASE="shop")
    options = "--default-authentication-plugin=mysql_native_password" if image == "mysql" else ""
    start(servers, image, "--user", user, *settings, command=options)
    mysql(servers, "create table shop.t as select 7")
    servers.ok("restart", "it")
    assert mysql(servers, "select * from shop.t") == "7"
    assert "MariaDB" in servers.ok("run", "--rm", image, "--version")


def test_mariadb_gives_init_files_its_settings_and_options(servers: Lab, tmp_path: Path) -> None:
    files = {
        "1.sh": '#!/bin/sh\nmysql -uroot -p"$MYSQL_ROOT_PASSWORD" shop -e "create table T(x text)"',
        "2.sh": "docker_process_sql -e \"insert into t values ('$MYSQL_DATABASE')\"",
        "3.sql.xz": lzma.compress(b"insert into t select @@character_set_database;"),
    }
    mounts = (*mount(tmp_path, INIT, files), *root_only_secret(tmp_path, "pw"))
    settings = env(MARIADB_ROOT_PASSWORD_FILE="/secret", MARIADB_DATABASE="shop")
    options = "--datadir=/db --character-set-server=ascii --lower-case-table-names=1"
    start(
        servers, "mariadb", *mounts, *settings, command=f"{options} --default-time-zone=Asia/Tokyo"
    )
    assert mysql(servers, "select * from shop.t").split() == ["shop", "ascii"]


def test_mariadb_takes_password_hashes_and_replicates(servers: Lab) -> None:
    digest = "*D821809F681A40A6E379B50D0463EFAE20BDD122"  # of "pw"
    shared = env(MARIADB_ROOT_PASSWORD_HASH=digest, MARIADB_REPLICATION_USER="copy")
    shared += [*env(MARIADB_REPLICATION_PASSWORD="it's", MARIADB_INITDB_SKIP_TZINFO="1")]
    start(servers, "mariadb", *shared, command="--log-bin --server-id=1")
    mysql(servers, "create database shop; create table shop.t as select 7")
    address = servers.ok("exec", "it", "hostname", "-i").split()[0]
    replica = (*shared, *env(MARIADB_MASTER_HOST=address))
    start(servers, "mariadb", *replica, command="--server-id=2", name="replica")
    assert mysql(servers, "select * from shop.t", name="replica") == "7"


def test_mysql_refuses_wrong_settings_before_it_writes(servers: Lab) -> None:
    settings = env(MYSQL_ROOT_PASSWORD="pw", MYSQL_USER="root", MYSQL_PASSWORD="pw")
    assert 'MYSQL_USER="root"' in failure(servers, "mysql", *settings)
    assert "unknown option '--wrong'" in failure(servers, "mysql", *settings, command="--wrong")


@pytest.mark.parametrize(
    ("image", "options", "command", "mode"),
    [
        ("redis", "", "", "no"),
        ("redis:alpine", "--entrypoint redis-server", "--appendonly yes", "no"),
        ("redis", "", "/conf/plain.conf --appendonly yes", "no"),
        ("redis", f"--user {STRANGER} --workdir /tmp", "/conf/protected.conf", "yes"),
        ("redis", "--user redis", "--protected-mode yes", "yes"),
    ],
)
def test_redis_is_protected_only_on_request(
    servers: Lab, tmp_path: Path, image: str, options: str, command: str, mode: str
) -> None:
    files = {"plain.conf": "# protected-mode yes\n", "protected.conf": "protected-mode yes\n"}
    start(servers, image, *mount(tmp_path, "/conf", files), *options.split(), command=command)
    assert until(servers, "it", "redis-cli", "config", "get", "protected-mode").split()[1] == mode
    servers.ok("exec", "it", "redis-cli", "set", "a", "7")
    servers.ok("restart", "it")
    until(servers, "it", "sh", "-c", "redis-cli get a | grep -x 7")
    assert "Redis server v=" in servers.ok("run", "--rm", image, "--version")


@pytest.mark.parametrize("image", ["nginx", "nginx:alpine"])
def test_nginx_runs_its_scripts_in_version_order(servers: Lab, tmp_path: Path, image: str) -> None:
    files = {
        "9-port.envsh": "#!/bin/sh\nexport PORT=81",
        "10-copy.sh": "#!/bin/sh\necho $PORT >/port",
        "11-plain.sh": "exit 1",
    }
    scripts = mount(tmp_path, "/docker-entrypoint.d/0", files)
    templates = {"a.conf.template": "server { listen ${PORT}; return 200 $host; }"}
    options = ("--cpus", "0.5", *env(NGINX_ENTRYPOINT_WORKER_PROCESSES_AUTOTUNE="1"))
    start(servers, image, *scripts, *mount(tmp_path, "/etc/nginx/templates", templates), *options)
    for _ in range(2):
        assert until(servers, "it", "curl", "-sf", "127.0.0.1:81") == "127.0.0.1"
        settings = servers.ok(
            "exec", "it", "sh", "-c", "cat /port /etc/nginx/*.conf /etc/nginx/*/*.conf"
        )
        assert settings.startswith("81\n")
        assert "worker_processes 1;" in settings
        assert settings.count("[::]:80") == Path("/proc/net/if_inet6").exists()
        servers.ok("restart", "it")
    assert "11-plain.sh, not executable" in servers.ok("logs", "it")


def test_nginx_starts_without_root_although_it_cannot_configure(
    servers: Lab, tmp_path: Path
) -> None:
    templates = mount(tmp_path, "/etc/nginx/templates", {"a.conf.template": ""})
    writable = ("--tmpfs=/var/cache/nginx:mode=777", "--tmpfs=/run:mode=777")
    start(servers, "nginx", "--user", "nginx", "--read-only", *writable, *templates)
    assert "Welcome to nginx!" in until(servers, "it", *fetch(80))
    assert "/etc/nginx/conf.d is not writable" in servers.ok("logs", "it")


@pytest.mark.parametrize("image", ["httpd", "php:apache"])
def test_apache_starts_again_after_a_kill(servers: Lab, image: str) -> None:
    start(servers, image)
    until(servers, "it", *fetch(80))
    servers.ok("kill", "it")
    servers.ok("start", "it")
    assert until(servers, "it", *fetch(80)).startswith("HTTP/1.1")


@pytest.mark.parametrize(
    ("options", "uid"), [(env(APACHE_RUN_USER="nobody"), 65534), (["--user", STRANGER], 4321)]
)
def test_wordpress_installs_for_its_user_and_keeps_the_users_files(
    servers: Lab, tmp_path: Path, options: list[str], uid: int
) -> None:
    theme = "/var/www/html/wp-content/themes/twentytwentythree"
    extra = "exit(posix_geteuid() . ' ' . AUTH_KEY);"
    is_root = "--user" not in options
    own = mount(tmp_path, theme, {"style.css": "mine"}) if is_root else ()
    start(servers, "wordpress", *options, *own, *env(WORDPRESS_CONFIG_EXTRA=extra))
    page = until(servers, "it", "curl", "-sf", "127.0.0.1")
    assert page.startswith(f"{uid} ")
    assert servers.ok("exec", "it", "stat", "-c%u", "index.php", "wp-config.php") == f"{uid}\n" * 2
    if is_root:
        assert (
            servers.ok("exec", "it", "sh", "-c", f"stat -c%u {theme}/*; cat {theme}/*") == "0\nmine"
        )
    servers.ok("restart", "it")
    assert until(servers, "it", "curl", "-sf", "127.0.0.1") == page


def test_wordpress_without_variables_writes_no_settings(servers: Lab) -> None:
    start(servers, "wordpress")
    assert "setup-config.php" in until(servers, "it", *fetch(80))


def test_the_docker_client_without_a_socket_expects_a_service_named_docker(servers: Lab) -> None:
    pull(servers, "docker")
    printed = servers.ok("run", "--rm", "--network=none", "docker", "sh", "-c", "echo $DOCKER_HOST")
    assert printed == "tcp://docker:2375\n"


@pytest.mark.parametrize("image", ["busybox", "alpine"])
def test_install_makes_directories_and_files(servers: Lab, image: str) -> None:
    script = """
        cd /tmp; echo a >'a b'; echo c >c
        install -d -m 700 -o nobody -g 7 d/e f
        install -m644 'a b' c f
        install -Dm 600 /dev/null g/h/i
        install -D -t j c; install c k --owner=5
        stat -c '%n %a %u:%g' d/e f/* g/h/i j/c k; cat f/*
        install none k || install c c || install c || cat k c
    """
    assert servers.ok("run", "--rm", image, "sh", "-ec", script).splitlines() == [
        "d/e 700 65534:7", "f/a b 644 0:0", "f/c 644 0:0", "g/h/i 600 0:0", "j/c 755 0:0",
        "k 755 5:0", "a", "c", "c", "c",
    ]  # fmt: skip
