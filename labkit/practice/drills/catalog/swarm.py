"""The shop as two services of a single-node swarm, with its faults."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from labkit.lessons.checks.checks import Verdict, expect, expect_all
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.leaks import leaks_in_swarm
from labkit.practice.drills.catalog.docker import health_requirement
from labkit.practice.drills.catalog.shop import (
    CATALOG,
    GENUINE,
    KEEPS_ORDERS,
    NOT_ROOT,
    PAGE,
    SEED_VOLUME,
    SERVER,
    container_shells,
    expect_none,
    restart_of,
    token_in_use,
    tokens_of,
)
from labkit.practice.drills.instances import Shell
from labkit.practice.drills.model import App, Goal, Scene, Variant, task

_COMMON = """-d -q --no-resolve-image --user <uid> --stop-grace-period 1s \\
  --restart-delay 2s --update-parallelism 0 --update-monitor 1s --dns-search . \\
  --config source=<app>-server,target=/app/server,mode=0555"""
_DEPLOY = f"""\
docker service create --name <api> {_COMMON} \\
  --config source=<app>-catalog,target=/app/catalog.txt \\
  --network <back> --mount source=<volume>,target=<data> \\
  --secret source=<app>-token,target=token -e TOKEN_FILE=/run/secrets/token \\
  -e PORT=<api_port> -e DATA_DIR=<data> busybox /app/server api
docker service create --name <web> {_COMMON} \\
  --replicas <replicas> --network <front> --network <back> \\
  -e TOKEN_FILE=/run/secrets/token --secret source=<app>-token,target=token \\
  -e PORT=<port> -e API_URL=http://<api>:<api_port> busybox /app/server web
"""


def _shells(app: App, role: str) -> list[Shell]:
    if role == "client":
        return container_shells(app, filter(None, [app.world.find(app[role])]))
    return container_shells(app, _containers(app, role))


def _containers(app: App, role: str) -> list[Container]:
    return app.world.containers(all=False, label=f"com.docker.swarm.service.name={app[role]}")


def _spec(app: App, role: str) -> dict[str, Any]:
    return dict(app.world.service(app[role]).details["Spec"])


def _judge_replicas(app: App) -> Verdict:
    running = sum(task.running for task in app.world.tasks(app["web"]))
    return expect(
        running >= int(app["replicas"]), expected="<replicas> or more", found=f"{running} running"
    )


def _judge_hidden_token(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        app.world.service(app[role])  # without the services, there is nothing to examine
    for token in tokens_of(app):
        yield expect_none(leaks_in_swarm(app.world, token), "the token only in a secret")


def _judge_restart(app: App) -> Verdict:
    policy = _spec(app, "api")["TaskTemplate"].get("RestartPolicy") or {}
    return expect(
        policy.get("Condition") != "none",
        expected="a restart after a failure",
        found="with the condition `none`, a task that crashes is not replaced",
    )


def _judge_updates(app: App) -> Verdict:
    update = _spec(app, "web").get("UpdateConfig") or {}
    expected = {"Parallelism": 1, "Order": "start-first", "FailureAction": "rollback"}
    actual = {key: update.get(key) for key in expected}
    return expect(actual == expected, expected=expected, found=actual)


def _judge_rotation(app: App) -> Verdict:
    used = {
        app["token"]: "the API still accepts the old token",
        app["old_token"]: "the API's token is not new: it was in use before",
    }
    return expect_all(
        token_in_use(app, "api"),
        lambda token: token not in used,
        expected="a token that was never in use",
        describe=used.get,
        empty="the API has no token",
    )


_REPLICAS = Goal(
    "At least <replicas> tasks of <web> run",
    "The shop works, but it is slow at busy times: we seem to have less capacity than we ordered.",
    _judge_replicas,
)
_HIDDEN_TOKEN = Goal(
    "The token is not in any service's specification",
    "Someone who may only inspect our services knows the API's token.",
    _judge_hidden_token,
)
_HEALTHY = health_requirement(
    "api", "Monitoring no longer knows whether the API works.", _containers
)
_RESTARTS = Goal(
    "A crashed task of <api> is replaced",
    "The API crashed last night and stayed down until someone redeployed it.",
    _judge_restart,
)

_UPDATE = "docker service update -d --no-resolve-image"
_API_TASKS = "docker service ps --no-trunc --format '{{.CurrentState}}: {{.Error}}' <api>"
_WEB_TASKS = "docker service ps --no-trunc --format '{{.CurrentState}}: {{.Error}}' <web>"
_WEB_LOG = "docker service logs --raw --tail 2 <web>"
_API_LOG = "docker service logs --raw --tail 2 <api>"
_API_END = "-e DATA_DIR=<data>"
_SWAP = "--secret-rm <app>-{} --secret-add source=<app>-{},target=token"

# fmt: off
_FAULTS = (
    Variant("swarm-constraint", chapter="12", breaks=PAGE,
            cause="A placement constraint asks for a label that no node has.",
            hint="The scheduler says why a task is pending.",
            diagnose=_API_TASKS, shows="constraints not satisfied",
            edit=("--name <api>", "--name <api> --constraint node.labels.disk==ssd"),
            repair=f"{_UPDATE} --constraint-rm node.labels.disk==ssd <api>", spares_web=True,
            report="We took this service over from our big cluster. Here it has never taken an "
                   "order."),
    Variant("swarm-reservation", chapter="12", breaks=PAGE,
            cause="The service reserves more memory than any node has.",
            hint="The scheduler says why a task is pending.",
            diagnose=_API_TASKS, shows="insufficient resources",
            edit=("-e PORT=<api_port>", "--reserve-memory 64000G -e PORT=<api_port>"),
            repair=f"{_UPDATE} --reserve-memory 64M <api>", spares_web=True,
            report="Orders have failed since the capacity planning meeting."),
    Variant("swarm-drained-node", chapter="12", breaks=PAGE,
            cause="The only node was drained for maintenance and never made active again.",
            hint="Tasks need a node that accepts them.",
            diagnose="docker node ls", shows="Drain",
            after="docker node update --availability drain <node>",
            repair="docker node update --availability active <node>", spares_proxy=False,
            report="The maintenance window ended an hour ago, and the shop is still down."),
    Variant("swarm-scaled-to-zero", chapter="12", breaks=PAGE,
            cause="The API was scaled to zero replicas.",
            hint="Read the REPLICAS column.",
            diagnose="docker service ls", shows="0/0", after="docker service scale -d <api>=0",
            repair="docker service scale -d <api>=1", spares_web=True,
            report="Someone saved costs over the weekend. It is Monday, and nobody can order."),
    Variant("swarm-replicas-per-node", chapter="12", breaks=_REPLICAS,
            cause="The service allows one replica per node, and there is only one node.",
            hint="The scheduler says why a task is pending.",
            diagnose=_WEB_TASKS, shows="max replicas per node",
            edit=("--replicas <replicas>", "--replicas <replicas> --replicas-max-per-node 1"),
            repair=f"{_UPDATE} --replicas-max-per-node 0 <web>",
            report="The shop is slow at busy times: we seem to have less capacity than we "
                   "ordered."),
    Variant("swarm-no-restart", chapter="12", breaks=_RESTARTS,
            cause="With the restart condition `none`, the orchestrator does not replace a failed "
                  "task.",
            hint="Read the service's specification.",
            diagnose="docker service inspect -f '{{.Spec.TaskTemplate.RestartPolicy.Condition}}' "
                     "<api>",
            shows="none",
            edit=("busybox /app/server api",
                  "--restart-condition none busybox /app/server api"),
            repair=f"{_UPDATE} --restart-condition any <api>", alone=True),
    Variant("swarm-missing-network", chapter="13", breaks=PAGE,
            cause="The web service is not on the API's overlay network.",
            hint="A task resolves only the services on its own networks.",
            diagnose=_WEB_LOG, shows="bad address",
            edit=("--network <front> --network <back>", "--network <front>"),
            repair=f"{_UPDATE} --network-add <back> <web>", spares_web=True,
            report="Both services were deployed without an error, but no order gets through."),
    Variant("swarm-secret-target", chapter="14", breaks=PAGE,
            cause="The secret is mounted under another file name than the one that the API reads.",
            hint="Compare the file that the API misses with the service's secrets.",
            diagnose=_API_LOG, shows="cannot read TOKEN_FILE",
            edit=("target=token -e TOKEN_FILE", "target=api-token -e TOKEN_FILE"),
            repair=f"{_UPDATE} {_SWAP.format('token', 'token')} <api>", spares_web=True,
            report="We introduced a naming convention, and orders have failed since."),
    Variant("swarm-half-rotated", chapter="14", breaks=PAGE,
            cause="A rotation reached only one service; the other still has the previous secret.",
            hint="Which secret does each service use?",
            diagnose=_API_LOG, shows="wrong token",
            edit=("/token --secret source=<app>-token,", "/token --secret source=<app>-token-old,"),
            repair=f"{_UPDATE} {_SWAP.format('token-old', 'token')} <web>", spares_web=True,
            report="A colleague was called away in the middle of a routine job. Now every order "
                   "fails."),
    Variant("swarm-config-mode", chapter="14", breaks=PAGE,
            cause="The catalog is mounted with a mode that only root can read.",
            hint="Follow the error from tier to tier, then look at the file.",
            diagnose=_API_LOG, shows="Permission denied",
            edit=("target=/app/catalog.txt", "target=/app/catalog.txt,mode=0400"),
            repair=f"{_UPDATE} --config-rm <app>-catalog "
                   "--config-add source=<app>-catalog,target=/app/catalog.txt <api>",
            spares_web=True,
            report="We tightened a few things for an audit, and customers now get an error."),
    Variant("swarm-bad-release", chapter="14", breaks=PAGE,
            cause="The last update gave the API a data directory that does not exist.",
            hint="It worked before the last update. A service remembers its previous "
                 "specification.",
            diagnose=_API_LOG, shows="is not a directory",
            after=f"{_UPDATE} --env-add DATA_DIR=/var/orders <api>",
            repair="docker service rollback -d <api>", alone=True, spares_web=True,
            report="Customers were ordering until this morning's update."),
    Variant("swarm-health-gate", chapter="14", breaks=PAGE,
            cause="The health check never passes, so no task is added to the service's virtual IP.",
            hint="A task stays in Starting until its health check passes. Can this one pass?",
            diagnose="docker service inspect -f "
                     "'{{.Spec.TaskTemplate.ContainerSpec.Healthcheck.Test}}' <api>",
            shows="<wrong_port>",
            edit=(_API_END, _API_END + " --health-interval 2s "
                  "--health-cmd 'wget -qO- 127.0.0.1:<wrong_port>/healthz'"),
            repair=f"{_UPDATE} --health-cmd 'wget -qO- 127.0.0.1:<api_port>/healthz' <api>",
            keeps=(_HEALTHY,), spares_web=True,
            report="The API's log says that it is listening, but no order reaches it."),
    Variant("swarm-token-in-env", chapter="14", breaks=_HIDDEN_TOKEN,
            cause="A leftover variable holds the token, and a service's variables are not secret.",
            hint="Read the services' specifications.",
            diagnose="docker service inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Env}}' <web>",
            shows="<token>",
            edit=("-e PORT=<port>", "-e TOKEN=<token> -e PORT=<port>"),
            repair=f"{_UPDATE} --env-rm TOKEN <web>"),
    task("swarm-safe-updates", chapter="14",
         breaks=Goal("<web> updates one task at a time, new before old, and rolls back on failure",
                     "Make updates of <web> safe: one task at a time, the new task started before "
                     "the old one stops, and an automatic rollback on failure.", _judge_updates),
         hint="See the --update flags in docker service update --help.",
         repair=f"{_UPDATE} --update-parallelism 1 --update-order start-first "
                "--update-failure-action rollback <web>"),
    task("swarm-rotate-secret", chapter="14",
         breaks=Goal("The API accepts only a new token",
                     "The token has leaked. Give both services a new one.", _judge_rotation),
         hint="A secret cannot be changed: create another, and mount it under the same target.",
         repair=f"""docker secret create <app>-token-new - <<EOF
new-<first_order>
EOF
{_UPDATE} {_SWAP.format('token', 'token-new')} <api>
{_UPDATE} {_SWAP.format('token', 'token-new')} <web>"""),
)
# fmt: on

SWARM = Scene(
    platform="swarm",
    needs=("user-ids",),
    description="The lab host is a swarm of one node. The service <web> serves the shop on port "
    "<port> and calls the service <api>.",
    files={
        "deploy.sh": _DEPLOY,
        "catalog.txt": CATALOG,
        "server": SERVER,
        "token.txt": "<token>",
        "token-old.txt": "<old_token>",
    },
    prepare=SEED_VOLUME
    + """
docker network create -d overlay --attachable <front>
docker network create -d overlay <back_options> <back>
docker config create <app>-server server
docker config create <app>-catalog catalog.txt
docker secret create <app>-token-old token-old.txt
docker secret create <app>-token token.txt
docker run -d --name <client> --network <front> --dns-search . --restart always busybox sleep 1d
""",
    companion="docker service create -d -q --no-resolve-image --name <name> --network <network> "
    '--dns-search . --user <uid> --stop-grace-period 0s busybox sh -c "<command>"',
    deploy="sh deploy.sh",
    url="http://<web>:<port>",
    visit="docker exec <client>",
    first_hint="Start with docker service ls, then `service ps --no-trunc` and `service logs`.",
    roles=_shells,
    goals=(PAGE, GENUINE, KEEPS_ORDERS, NOT_ROOT, _REPLICAS, _HIDDEN_TOKEN),
    variants=_FAULTS,
    disturbance=restart_of(_containers, as_tasks=True),
)
