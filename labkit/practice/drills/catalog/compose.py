"""The shop as a Compose project, with its faults."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.leaks import fields_with
from labkit.practice.drills.catalog.docker import (
    COMPANION,
    DOCKERFILE,
    expect_isolated,
    expect_published,
    health_requirement,
    no_secret_requirement,
)
from labkit.practice.drills.catalog.shop import (
    CATALOG,
    GENUINE,
    KEEPS_ORDERS,
    NOT_ROOT,
    PAGE,
    SEED_VOLUME,
    SERVER,
    container_shells,
    restart_of,
    tokens_of,
)
from labkit.practice.drills.instances import Shell
from labkit.practice.drills.model import App, Goal, Scene, Variant, task

_FILE = """\
name: <app>
services:
  <api_service>:
    build: .
    command: [api]
    environment:
      PORT: "<api_port>"
      DATA_DIR: <data>
      TOKEN_FILE: /run/secrets/token
    secrets: [token]
    volumes: ["orders:<data>"]
    networks: [back]
    healthcheck:
      test: [CMD, wget, -qO-, "127.0.0.1:<api_port>/healthz"]
      interval: 1s
      retries: 3
  <web_service>:
    build: {context: .}
    command: [web]
    environment:
      PORT: "<port>"
      API_URL: http://<api_service>:<api_port>
      TOKEN: ${SHOP_TOKEN}
    ports: ["127.0.0.1::<port>"]
    networks: [front, back]
    dns_search: .
    depends_on:
      <api_service>: {condition: service_healthy}
networks:
  front: {name: <front>, external: true}
  back: {}
volumes:
  orders: {name: <volume>, external: true}
secrets:
  token: {file: token.txt}
"""


def _containers(app: App, role: str) -> list[Container]:
    project = f"com.docker.compose.project={app['app']}"
    service = f"com.docker.compose.service={app[f'{role}_service']}"
    if containers := app.world.containers(all=False, label=[project, service]):
        return containers
    raise Missing(f"{app[role]} runs", found=f"{app[role]} is not running")


def _shells(app: App, role: str) -> list[Shell]:
    if role not in ("web", "api"):
        return container_shells(app, filter(None, [app.world.find(app[role])]))
    return container_shells(app, _containers(app, role))


def _judge_scale(app: App) -> Verdict:
    count = len(_containers(app, "web"))
    return expect(count == int(app["replicas"]), expected="<replicas>", found=f"{count} running")


def _judge_token_file(app: App) -> Iterator[Verdict]:
    for container, token in product(_containers(app, "web"), tokens_of(app)):
        fields = ", ".join(fields_with(container.details, token))
        yield expect(
            not fields,
            expected="the token only in a file",
            found=f"docker inspect shows it in {fields}",
        )


_CONFIG = "docker compose config"
_UP = "docker compose up -d"
_WEB_LOG = "docker compose logs --tail 2 <web_service>"
_API_LOG = "docker compose logs --tail 2 <api_service>"
ISOLATED = Goal(
    "Visitors cannot reach <api> directly",
    "A penetration tester talked to the API without going through the shop.",
    lambda app: expect_isolated(app, _containers(app, "api")),
)
_PUBLISHED = Goal(
    "The shop's port <port> is published on the host",
    "Other containers can open the shop, but my browser on the host cannot.",
    lambda app: expect_published(app, _containers(app, "web")),
)
_HEALTHY = health_requirement(
    "api", "Monitoring no longer knows whether the API works.", _containers
)
_NO_SECRET = no_secret_requirement(_containers)

# fmt: off
_FAULTS = (
    Variant("compose-unset-variable", chapter="09", breaks=PAGE,
            cause=".env does not define the variable that the file uses, so it becomes an empty "
                  "string.",
            hint="Look at the file as Compose sees it, and read the warnings.",
            diagnose=_CONFIG + " -q", shows="SHOP_TOKEN", edit=("SHOP_TOKEN=", "SHOPTOKEN="),
            report="A new colleague set the project up from our notes, and the shop does not "
                   "work."),
    Variant("compose-default-network", chapter="09", breaks=PAGE,
            cause="A service that names no network joins only `default`, where its peer is not.",
            hint="Services resolve each other's names only on a network that they share.",
            diagnose=_WEB_LOG, shows="bad address", edit=("    networks: [back]\n", ""),
            spares_web=True,
            report="We shortened the file. Both services start, but every order fails."),
    Variant("compose-health-command", chapter="10", breaks=PAGE,
            cause="The health check needs a program that the image lacks, so its dependent never "
                  "starts.",
            hint="One service waits for the other. Why does that one not become healthy?",
            diagnose="docker inspect -f '{{json .State.Health.Log}}' <api>-1", shows="curl",
            edit=("CMD, wget, -qO-", "CMD, curl, -f"),
            report="We copied a few lines from another project, and now the deployment never "
                   "completes."),
    Variant("compose-profile", chapter="09", breaks=PAGE,
            cause="A service with `profiles` starts only when one of its profiles is selected.",
            hint="Compare the services in the file with those that Compose selects.",
            diagnose=_CONFIG + " --services", shows=r"\A<api_service>\n\Z",
            edit=("    command: [web]\n", "    command: [web]\n    profiles: [debug]\n"),
            report="The deployment reports no error, and yet there is no shop."),
    Variant("compose-secret-not-granted", chapter="09", breaks=PAGE,
            cause="A secret is mounted only into the services that list it.",
            hint="Which file does the API miss, and what would put it there?",
            diagnose=_API_LOG, shows="cannot read TOKEN_FILE", edit=("    secrets: [token]\n", ""),
            report="The shop has been down since we moved the token out of the environment."),
    Variant("compose-stale-secret", chapter="09", breaks=PAGE,
            cause="The token was changed in .env, and not in the file of the secret.",
            hint="The two tiers get the same value from two places.",
            diagnose=_API_LOG, shows="wrong token",
            edit=("SHOP_TOKEN=<token>", "SHOP_TOKEN=<old_token>"),
            spares_web=True, report="Every order has failed since the quarterly security routine."),
    Variant("compose-override-file", chapter="09", breaks=PAGE,
            cause="compose.override.yaml is merged in automatically, and replaces the API's "
                  "address.",
            hint="The running container differs from compose.yaml. What else does Compose read?",
            diagnose=_CONFIG + " <web_service>", shows="API_URL: http://localhost",
            edit=("{LOG_LEVEL: info}", '{LOG_LEVEL: info, API_URL: "http://localhost:<api_port>"}'),
            spares_web=True,
            report="Orders have failed since a developer deployed from her own checkout. She did "
                   "not touch compose.yaml."),
    Variant("compose-entrypoint", chapter="09", breaks=PAGE,
            cause="`entrypoint` replaces the image's program; arguments belong in `command`.",
            hint="Which program did the container try to start?",
            diagnose="docker inspect -f '{{.State.Error}}' <web>-1", shows="not found",
            edit=("command: [web]", "entrypoint: [web]"), alone=True,
            report="We translated a Kubernetes manifest into this project, and the shop does not "
                   "start."),
    Variant("compose-indentation", chapter="09", breaks=PAGE,
            cause="A key is indented too far, so it becomes a variable of `environment`.",
            hint="Does Compose accept the file?",
            diagnose=_CONFIG + " -q", shows="environment.ports",
            edit=('    ports: ["127.0.0.1::<port>',
                  '      ports: ["127.0.0.1::<port>'),
            report="The shop has been gone since we resolved a merge conflict."),
    Variant("compose-undefined-volume", chapter="09", breaks=PAGE,
            cause="A service mounts a named volume that the top-level `volumes` does not declare.",
            hint="Does Compose accept the file?",
            diagnose=_CONFIG + " -q", shows="undefined volume", edit=('["orders:', '["order:'),
            report="After a small edit this morning, nothing of the project comes up."),
    Variant("compose-project-volume", chapter="09", breaks=KEEPS_ORDERS,
            cause="Without `name`, Compose creates a new volume with the project's name as a "
                  "prefix.",
            hint="The data may still exist. List the volumes, and see which one is mounted.",
            diagnose="docker volume ls --filter name=<app>", shows="<app>_orders",
            edit=("{name: <volume>, external: true}", "{}"),
            after="docker run --rm --name <app>-setup --network none "
                  "-v <app>_orders:/data busybox chown <uid> /data",
            report="Since we moved the shop to Compose, accounting cannot find the earlier "
                   "orders."),
    Variant("compose-api-published", chapter="09", breaks=ISOLATED,
            cause="`ports` opens the API to the host, although services on one network do not "
                  "need it.",
            hint="Read the PORTS column.",
            diagnose="docker compose ps", shows=r"-><api_port>/tcp",
            edit=("    command: [api]\n",
                  '    command: [api]\n    ports: ["127.0.0.1::<api_port>"]\n'),
            report="A port scan of this host found something that answers like our API."),
    task("compose-scale", chapter="09",
         breaks=Goal("<replicas> containers of <web_service> run",
                     "Run <replicas> containers of the service <web_service>.", _judge_scale),
         hint="See `deploy.replicas`, or the flag --scale.",
         repair=_UP + " --scale <web_service>=<replicas>"),
    task("compose-use-secret", chapter="09",
         breaks=Goal("The token is not in the configuration of <web_service>",
                     "docker inspect shows the token of <web_service>. Give it the token as a "
                     "file instead.", _judge_token_file),
         hint="The other service already does so.",
         healthy=("      TOKEN: ${SHOP_TOKEN}\n",
                  "      TOKEN_FILE: /run/secrets/token\n    secrets: [token]\n")),
)
# fmt: on

COMPOSE = Scene(
    platform="compose",
    needs=("user-ids",),
    description="In the Compose project <app>, the service <web_service> serves the shop on port "
    "<port> and calls the service <api_service>.",
    files={
        "compose.yaml": _FILE,
        "compose.override.yaml": "services:\n  <web_service>:\n"
        "    environment: {LOG_LEVEL: info}\n",
        ".env": "SHOP_TOKEN=<token>\n",
        "token.txt": "<token>\n",
        "Dockerfile": DOCKERFILE,
        "catalog.txt": CATALOG,
        "server": SERVER,
    },
    prepare=SEED_VOLUME
    + """
docker network create <front>
docker run -d --name <client> --network <front> --dns-search . --restart always busybox sleep 1d
""",
    companion=COMPANION.replace("<network>", "<front>"),  # `back` belongs to the project
    deploy=_UP,
    redeploy="docker compose --project-directory <directory> up -d",
    url="http://<web_service>:<port>",
    visit="docker exec <client>",
    first_hint="Start with `ps -a`, `logs` and `config` of docker compose. "
    "If a container does not exist, run `up -d` and read its errors.",
    roles=_shells,
    goals=(
        PAGE,
        GENUINE,
        KEEPS_ORDERS,
        NOT_ROOT,
        _PUBLISHED,
        ISOLATED,
        _HEALTHY,
        _NO_SECRET,
    ),
    variants=_FAULTS,
    disturbance=restart_of(_containers),
)
