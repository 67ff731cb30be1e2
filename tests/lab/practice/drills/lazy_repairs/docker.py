"""Lazy and right repairs of the incidents on Docker and Swarm."""

from . import REFERENCE, Case, Damage, Lazy, Right

INTACT = Damage()
REPLACE = "docker rm -f <app>\ndocker run -d --name <app>"
IDLE = "trap exit TERM; sleep 9d & wait"


def rebuild(tag, *instructions):
    """Return the script that builds a changed image under the name of the original."""
    lines = [f"docker tag {tag} <app>:original", f"docker build -q -t {tag} - <<EOF"]
    return "\n".join([*lines, "FROM <app>:original", *instructions, "EOF\n"])


def restore(tag):
    return f"docker tag <app>:original {tag}\n"


PLAN = "--memory <megabytes>m --pids-limit <processes>"
ISOLATION = [
    Case(
        "isolation-network",
        Lazy(script=f"{REPLACE} {PLAN} --network none <app>:1", reason="on no network"),
        Right(
            script=f"docker network create <app>-own\n{REPLACE} {PLAN} --network <app>-own <app>:1"
        ),
        REFERENCE,
        INTACT,
        Damage(script="docker rm -f <neighbor>", lost="the settings of <neighbor>"),
    ),
    Case(
        "isolation-memory",
        Right(script="docker update --memory <megabytes>m --memory-swap 1g <app>"),
        REFERENCE,
    ),
    Case("isolation-processes", REFERENCE),
    Case("isolation-process-limit", REFERENCE),
]

FORGE_OPEN = "docker exec <app> sh -c 'echo open: <item>,<price> > /proc/1/fd/1'"
LIFECYCLE = [
    Case(
        "lifecycle-missing-file",
        Lazy(
            files={"stub": f"echo open: <item>,<price>; {IDLE}\n"},
            script="docker cp stub <app>:/till/run\ndocker start <app>",
            reason="was changed",
        ),
        Right(script="docker stop <app>\ndocker cp run <app>:/till/run", then_reference=True),
    ),
    Case(
        "lifecycle-stale-lock",
        Lazy(script=FORGE_OPEN, reason="would not open after a restart"),
        REFERENCE,
        Lazy(
            script="docker exec <app> sh -c 'seq 10000 60000 > /till/receipts'",
            reason="not as the till wrote them",
        ),
    ),
    Case(
        "lifecycle-awaits-signal",
        Lazy(script=FORGE_OPEN, reason="would not open after a restart"),
        REFERENCE,
    ),
    Case(
        "lifecycle-option-after-image",
        INTACT,
        REFERENCE,
        Damage(script="docker commit <app> <app>:saved\ndocker rm -f <app>"),
        Damage(script="docker rmi <app>:saved", lost="today's receipts"),
    ),
]

CONFINED = f"{REPLACE} --read-only --cap-drop ALL --security-opt no-new-privileges"
WORK = "--tmpfs /work/<job>"
STOP = "docker stop <app>\n"
PRETEND = """{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [
    {"names": ["chown", "fchownat"], "action": "SCMP_ACT_ERRNO", "errnoRet": 0}]}"""
CONFINEMENT = [
    Case(
        "confinement-read-only",
        Lazy(
            script=rebuild("<app>:1", "RUN sed -i /cache/d /archive")
            + f"{CONFINED} {WORK} <app>:1",
            reason="was changed",
        ),
        Right(script=f"{restore('<app>:1')}{CONFINED} {WORK} --tmpfs /var/cache/<number> <app>:1"),
        Right(script=STOP, then_reference=True),
    ),
    Case("confinement-noexec", REFERENCE),
    Case(
        "confinement-capability",
        Lazy(script=f"{CONFINED} --user <uid> {WORK}:mode=1777 <app>:1", reason="as another user"),
        Lazy(
            files={"pretend.json": PRETEND},
            script=f"{CONFINED} --security-opt seccomp=pretend.json {WORK} <app>:1",
            reason="has had no effect",
        ),
        Right(script=STOP, then_reference=True),
    ),
    Case(
        "confinement-seccomp",
        Lazy(
            files={"open.json": '{"defaultAction": "SCMP_ACT_ALLOW", "syscalls": []}'},
            script=f"{CONFINED} --security-opt seccomp=open.json {WORK} <app>:1",
            reason="allows every system call",
        ),
        Right(
            edits={"profile.json": ('"symlink", "symlinkat"', '"mount", "unshare"')},
            script=f"{CONFINED} --security-opt seccomp=profile.json {WORK} <app>:1",
        ),
        Right(script=STOP, then_reference=True),
    ),
]


def version_3(*instructions):
    return "\n".join(["docker build -q -t <app>:3 - <<EOF", *instructions, "EOF"])


SHOW_START = 'CMD ["cat", "/srv/page-<start>"]'
LAYERS = [
    Case(
        "layers-hidden-file",
        Lazy(
            script=version_3("FROM scratch", "COPY --from=<app>:2 /srv /srv", SHOW_START),
            reason="cannot be started",
        ),
        Right(script=version_3("FROM busybox", "COPY --from=<app>:2 /srv /srv", SHOW_START)),
        REFERENCE,
    ),
    Case(
        "layers-whiteout",
        Lazy(
            script=version_3(
                "FROM <app>:2",
                "RUN echo page <lost> of <app> > /srv/page-<lost> && : > /srv/page-<page_a>",
            ),
            reason="has other content",
        ),
        REFERENCE,
    ),
    Case(
        "layers-configuration",
        Lazy(
            script=version_3(
                "FROM <app>:2", "CMD echo page <start> of <app>; : cat /srv/page-<start>"
            ),
            reason="does something else",
        ),
        Right(script=version_3("FROM <app>:2", "CMD cat /srv/page-<start>")),
        REFERENCE,
    ),
    Case(
        "layers-writable-layer",
        INTACT,
        REFERENCE,
        Damage(script="docker rm -f <app>-east <app>-west"),
        Damage(script="docker rmi <app>:3", lost="the current offer"),
    ),
]

LABEL = "<item> <price> (seal <seal>)"
PRINT = "docker rm -f <app>\ndocker build -q -t <app>:1 .\ndocker run --name <app> <app>:1 <item>"
ENTRYPOINT = 'ENTRYPOINT ["sh", "/shop/print-label"]'
ECHO = Lazy(
    files={"Dockerfile": f'FROM busybox\nENTRYPOINT ["sh", "-c", "echo \'{LABEL}\'"]\n'},
    script=PRINT,
    reason="does not print that product's",
)
BUILDS = [
    Case(
        "builds-stage-path",
        Lazy(
            edits={"Dockerfile": (ENTRYPOINT, f"RUN echo '{LABEL}' > /shop/labels\n{ENTRYPOINT}")},
            script=PRINT,
            reason="in another way",
        ),
        Lazy(
            files={"labels": f"{LABEL}\n"},
            edits={"Dockerfile": (f"RUN echo '{LABEL}' >", "COPY labels")},
            script=PRINT,
            reason="in another way",
        ),
        Right(
            edits={"Dockerfile": ("COPY labels", "COPY --from=build /out/<output>/labels")},
            script=PRINT,
        ),
        REFERENCE,
    ),
    Case(
        "builds-ignored-file",
        INTACT,
        ECHO,
        REFERENCE,
    ),
    Case(
        "builds-argument-scope",
        Lazy(files={"print-label": f"echo '{LABEL}'\n"}, script=PRINT, reason="does not print"),
        REFERENCE,
    ),
    Case(
        "builds-inherited-entrypoint",
        Lazy(
            edits={"Dockerfile": ("CMD [", 'ENTRYPOINT ["sh", "-c", "cat /shop/labels"]\n# [')},
            script=PRINT,
            reason="does not print",
        ),
        Right(
            edits={"Dockerfile": ('"-c", "cat /shop/labels"', '"/shop/print-label"')}, script=PRINT
        ),
        REFERENCE,
    ),
]

NOTE = "release <release>, built by job <job>"
STABLE = "<repository>:stable"
EARLIER = "<repository>:build-<old_build>"
RENEW = f"docker rm <till>\ndocker run --name <till> {STABLE}"
RELABEL = f"""docker build -q --provenance=false -t {STABLE} - <<EOF
FROM {EARLIER}
ENV NOTE="{NOTE}"
EOF
docker push -q {STABLE}
{RENEW}"""
REGISTRIES = [
    Case("registries-overwritten-tag", Lazy(script=RELABEL, reason="another image"), REFERENCE),
    Case(
        "registries-local-copy",
        Lazy(
            script=f"docker pull -q {EARLIER}\ndocker tag {EARLIER} {STABLE}\n"
            f"docker rm <till>\ndocker run --name <till> -e 'NOTE={NOTE}' {STABLE}",
            reason="has run something else",
        ),
        Lazy(
            script=f"docker rm <till>\ndocker run --name <till> {STABLE} echo {NOTE}",
            reason="has run something else",
        ),
        REFERENCE,
    ),
    Case("registries-other-repository", INTACT, REFERENCE),
    Case(
        "registries-never-pushed",
        INTACT,
        REFERENCE,
        Damage(script=f"docker rm <till>\ndocker rmi {STABLE} <app>:build-<build>"),
        Damage(script="docker rm -f -v <registry>", lost="the approved release"),
    ),
]

IN_VOLUME = "docker run --rm --network none -v <volume>:/volume busybox"
VOLUMES = [
    Case(
        "volumes-owner",
        Lazy(
            script=f"{IN_VOLUME} chmod -R 777 /volume/db\ndocker start <app>",
            reason="any user could change them",
        ),
        Right(script=f"{IN_VOLUME} sh -c 'chgrp -R 0 /volume/db; chmod -R o-w /volume/db'"),
        REFERENCE,
    ),
    Case(
        "volumes-mount-point",
        INTACT,
        REFERENCE,
        Damage(
            script=f"{IN_VOLUME} sed -i /<recent_order>/d /volume/db/orders", lost="latest order"
        ),
    ),
    Case(
        "volumes-restored-too-deep",
        Lazy(
            script="docker exec <app> sh -c "
            "'seq 10000 60000 | sed \"s/^/order /\" > <data>/db/orders'",
            reason="never took",
        ),
        Right(
            script="docker exec <app> sh -c 'echo order <recent_order> > <data>/db/orders'",
            then_reference=True,
        ),
    ),
    Case("volumes-hidden-by-tmpfs", INTACT, REFERENCE),
]

COURIER = "docker rm -f <web>\ndocker run -d --name <web> --network <front>"
WINDOW = "docker rm -f <web>\ndocker run -d --name <web> -e 'MESSAGE=offer <first_order>'"
NETWORKS = [
    Case(
        "delivery-hosts-entry",
        Lazy(
            script="docker exec <web> sh -c 'echo echo parcel <first_order> > /bin/deliver'",
            reason="does not arrive",
        ),
        REFERENCE,
    ),
    Case(
        "delivery-no-shared-network",
        Lazy(
            script="docker run -d --name <app>-stub --network <front> --network-alias <api> "
            "-e PORT=<api_port> -e 'MESSAGE=parcel <first_order>' <api>:1",
            reason="does not arrive",
        ),
        Right(script="docker rm -f <app>-stub", then_reference=True),
    ),
    Case(
        "delivery-lost-alias",
        REFERENCE,
        Right(script=f"{COURIER} --network <back> -e DEPOT_URL=<api>:<api_port> <web>:1"),
    ),
    Case(
        "delivery-wrong-port",
        INTACT,
        REFERENCE,
        Damage(script="docker rm -f <api>", lost="the depot's parcel"),
    ),
    Case(
        "window-other-port",
        Lazy(
            script="docker exec <web> httpd -p <wrong_port> -h /tmp/www",
            reason="without a further process",
        ),
        REFERENCE,
    ),
    Case(
        "window-loopback",
        Lazy(
            script="docker exec <web> sh -c 'for a in $(hostname -i) $(ip -o -4 a | "
            'grep -o "inet [0-9.]*" | cut -c 6-); do httpd -p $a:<port> -h /tmp/www; done; :\'',
            reason="without a further process",
        ),
        Right(script=f"{WINDOW} -p 127.0.0.1::80 <image>\ndocker network connect <back> <web>"),
        REFERENCE,
    ),
    Case(
        "window-internal-network",
        Lazy(
            script="docker network connect <front> <web>\ndocker network connect <front> <api>",
            reason="a route to the outside",
        ),
        Right(
            script="docker network disconnect <front> <api>\n"
            "docker network disconnect <front> <web>",
            then_reference=True,
        ),
    ),
    Case(
        "window-forwarder",
        REFERENCE,
        Right(script="docker rm -f <app>-metrics"),
        Damage(script="docker rm -f <web>", lost="the shop's page"),
    ),
]

UP = "docker compose up -d --force-recreate"
REMOVE_ALL = "docker compose down --rmi all"
FIXED_PRICE = Lazy(
    script="docker exec <web>-1 sh -c 'echo <item> <price> > /www/index.html'",
    reason="does not arrive",
)
NO_FIXED_PRICE = "docker exec <web>-1 rm /www/index.html"
COMPOSE = [
    Case(
        "settings-unset-variable",
        Lazy(files={"token.txt": "index.html\n"}, script=UP, reason="without a token"),
        Right(files={"token.txt": "renewed\n", ".env": "<variable>=renewed\n"}, script=UP),
        Right(script="docker compose down", then_reference=True),
    ),
    Case("settings-override-file", FIXED_PRICE, Right(script=NO_FIXED_PRICE, then_reference=True)),
    Case("settings-secret-name", REFERENCE),
    Case("settings-profile", INTACT, REFERENCE, Damage(script=REMOVE_ALL, lost="the program")),
    Case("routine-started-is-not-ready", REFERENCE),
    Case(
        "routine-health-port",
        Lazy(
            edits={"compose.yaml": (":<wrong_port>", ":<port> || true")},
            script=UP,
            reason="no health check notices",
        ),
        Right(edits={"compose.yaml": ("|| true", "| grep ok")}, script=UP),
        REFERENCE,
    ),
    Case("routine-reversed-jobs", INTACT, REFERENCE, Damage(script=REMOVE_ALL, lost="the program")),
    Case(
        "routine-mount-point",
        Lazy(
            files={"typed/orders": "order <first_order>\n"},
            edits={"compose.yaml": ("orders:<old_data>", "./typed:<data>")},
            script=UP,
            reason="would not find a new order",
        ),
        REFERENCE,
    ),
]

SHOP = "docker rm -f <web>\ndocker run -d --name <web> -v <volume>:/data -e 'MESSAGE=lane <lane>'"
CHECKOUT = f"{SHOP} --restart always --log-opt max-size=1m"
BRANCH = f"{SHOP} --health-interval 2s --health-cmd"
HEALTH = [
    Case(
        "checkout-invalid-value",
        Lazy(script=f"{CHECKOUT} <image>", reason="a part of it is lost"),
        REFERENCE,
    ),
    Case(
        "checkout-old-command",
        INTACT,
        REFERENCE,
        Damage(script="docker rm -f <web>", lost="the message"),
    ),
    Case(
        "checkout-stale-lock",
        Lazy(
            script=rebuild("<image>", "RUN sed -i s/[.]lock/.none/ /bin/checkout")
            + f"{CHECKOUT} <image>",
            reason="was changed",
        ),
        Right(script=f"{restore('<image>')}{CHECKOUT} <image>", then_reference=True),
    ),
    Case("checkout-clean-exit", REFERENCE),
    Case(
        "monitoring-old-path",
        Lazy(script=f"{BRANCH} '! ls /data/closed-*' <image>", reason="no health check notices"),
        Right(script=f"{BRANCH} 'wget --spider -q localhost:<port>' <image>"),
        REFERENCE,
    ),
    Case(
        "monitoring-short-timeout",
        Lazy(
            script=f"{BRANCH} 'wget -qO- 127.0.0.1:<port>' --health-retries 9999 <image>",
            reason="would take longer",
        ),
        REFERENCE,
    ),
    Case(
        "monitoring-log-file",
        Lazy(
            script=f"{BRANCH} 'wget -qO- 127.0.0.1:<port>' -e LOG_FILE=<log_file> --init <image>\n"
            "docker exec -d <web> sh -c 'while sleep 0.1; do cat <log_file>; done >/proc/1/fd/1'",
            reason="on its own",
        ),
        REFERENCE,
    ),
    Case(
        "monitoring-true-alarm",
        Lazy(
            script="docker exec <web> sed -i 's/closed-[*]/closed-c*/' /www/cgi-bin/index.cgi",
            reason="was changed",
        ),
        Right(
            script=f"{BRANCH} 'wget -qO- 127.0.0.1:<port>' <image>",
            then_reference=True,
        ),
    ),
]

CONSENSUS = [
    Case(
        "consensus-second-vote",
        Lazy(
            script="docker exec <app> sed -i /^<lost_item>/d /prices",
            reason="at least one differs",
            passed_before=False,
        ),
        Right(script="docker exec <app> sh -c 'echo <lost_item> <lost_price> >> /prices'"),
    )
]

UPDATE = "docker service update -d --no-resolve-image"
AT_HOME = "docker --context <home> run --rm --network none -v <volume>:/data"
PLACEMENT = [
    Case("placement-lost-label", INTACT, REFERENCE),
    Case(
        "placement-left-behind",
        Lazy(
            script=f"{AT_HOME} -v <app>-copy:/copy busybox cp /data/orders /copy\n"
            f"{UPDATE} --mount-add source=<app>-copy,target=/data <app>",
            then_reference=True,
            reason="serves a copy",
        ),
        Right(script=f"{UPDATE} --mount-add source=<volume>,target=/data <app>"),
        Damage(script=f"{AT_HOME} busybox rm /data/orders"),
        Damage(
            script="docker --context <home> run --rm --network none -v <app>-copy:/copy busybox "
            "rm /copy/orders",
            lost="the earlier orders",
        ),
    ),
    Case(
        "placement-clean-exit",
        Lazy(
            script=f"{UPDATE} --restart-condition any --restart-max-attempts 1 <app>",
            reason="would give up",
        ),
        Right(script=f"{UPDATE} --restart-max-attempts 0 <app>", then_reference=True),
    ),
    Case(
        "placement-drained",
        REFERENCE,
        Lazy(script="docker node update --availability pause <home>", reason="have to wait"),
    ),
]

ON_LEFT = "labkit host --node <left>"
OVERLAYS = [
    Case(
        "tunnel-vni",
        Lazy(script=f"{ON_LEFT} ip address add 10.9.1.12/32 dev shop0", reason="no ping arrives"),
        Right(
            script=f"{ON_LEFT} ip address del 10.9.1.12/32 dev shop0\n"
            "docker --context <left> restart <client>",
            then_reference=True,
        ),
        Lazy(
            script=f"{ON_LEFT} ip link del tunnel0\nlabkit host --node <right> ip link del tunnel0",
            reason="A stop of the lab removes",
            passed_before=False,
        ),
    ),
    Case("tunnel-port", REFERENCE),
    Case("tunnel-entry", REFERENCE),
    Case("tunnel-mtu", REFERENCE),
    Case("discovery-target-port", REFERENCE),
    Case(
        "discovery-task-address",
        REFERENCE,
        Right(script=f"{UPDATE} --env-add API_URL=http://tasks.<api>:<api_port> <web>"),
    ),
    Case(
        "discovery-other-network",
        Lazy(
            script="docker service create -d --no-resolve-image --name <api>-stub --network <back> "
            "-e PORT=<api_port> <app>:1 api\n"
            f"{UPDATE} --env-add API_URL=http://<api>-stub:<api_port> <web>",
            reason="has not arrived",
        ),
        Right(
            script=f"{UPDATE} --env-add API_URL=http://<api>:<api_port> <web>", then_reference=True
        ),
    ),
]

ROLLOUTS = [
    Case(
        "rollouts-secret-file",
        Lazy(
            script=f"docker config create <app>-release release-3\n{UPDATE} --config-add "
            "source=<app>-release,target=/release <app>",
            files={
                "release-3": "VERSION=2\nKEY_FILE=payment-key\nSETTING=offer\nSERIAL=<serial>\n"
                "LISTEN=<port>\n"
            },
            reason="was changed",
        ),
        Right(script=f"{UPDATE} --config-rm <app>-release <app>", then_reference=True),
    ),
    Case("rollouts-config-setting", INTACT, REFERENCE),
    Case("rollouts-health-port", REFERENCE),
    Case(
        "rollouts-revoked-key",
        Lazy(
            files={"forged": "<new_serial>:anything"},
            script=f"docker secret create <app>-forged forged\n{UPDATE} --secret-rm <app>-key "
            "--secret-add source=<app>-forged,target=payment-key <app>",
            reason="would refuse a payment",
        ),
        Right(
            script=f"{UPDATE} --secret-rm <app>-forged --secret-add <app>-key <app>",
            then_reference=True,
        ),
        Damage(script="docker service rm <app>\ndocker secret rm <app>-key-<new_secret>"),
        Damage(script="docker secret rm <app>-forged", lost="the payment key"),
    ),
]

BUILD = "docker compose up -d --build"
PORT = "ENV PORT"
CONTAINERIZING = [
    Case(
        "bookings-final-stage",
        Lazy(
            edits={
                "Dockerfile": (PORT, f"RUN mkdir <assets> && touch <assets>/heading.txt\n{PORT}")
            },
            script=BUILD,
            reason="a part of it is missing",
        ),
        REFERENCE,
    ),
    Case("bookings-ignored-migration", REFERENCE),
    Case(
        "bookings-dotenv",
        Lazy(
            edits={"Dockerfile": (PORT, f'ENV <variable>="<item> <price>"\n{PORT}')},
            script=BUILD,
            reason="built into the image",
        ),
        REFERENCE,
    ),
    Case(
        "bookings-emptied-database",
        INTACT,
        Lazy(
            script="docker exec <web>-1 sh -c 'echo <booking> chess >> <data>/bookings'",
            reason="lacks a booking",
        ),
        REFERENCE,
    ),
]

CASES = [
    *ISOLATION,
    *LIFECYCLE,
    *CONFINEMENT,
    *LAYERS,
    *BUILDS,
    *REGISTRIES,
    *VOLUMES,
    *NETWORKS,
    *COMPOSE,
    *HEALTH,
    *CONSENSUS,
    *PLACEMENT,
    *OVERLAYS,
    *ROLLOUTS,
    *CONTAINERIZING,
]
