"""The checks of exercise 09."""

from labkit.checks import Missing, check, eventually, expect

COMPOSE = "com.docker.compose."


def service(world, project, name):
    """The containers of a service, whoever started them."""
    labels = {f"{COMPOSE}project": project, f"{COMPOSE}service": name}
    return [
        container
        for container in world.containers(all=True)
        if all(container.labels.get(key) == value for key, value in labels.items())
    ]


def running(world, project, name):
    return [container for container in service(world, project, name) if container.running]


def published(container):
    """Port of the machine to port inside, as text."""
    ports = container.details["NetworkSettings"]["Ports"] or {}
    return {
        binding["HostPort"]: inside.partition("/")[0]
        for inside, bindings in ports.items()
        for binding in bindings or ()
    }


def tests_readiness(world, store):
    """Return whether the store's health check would fail while nothing listens on its port."""
    kind, *args = (store.details["Config"].get("Healthcheck") or {}).get("Test") or ["NONE"]
    if kind == "NONE" or "7000" in " ".join(args):
        return kind != "NONE"
    # A page has the same image and no store in it, so a real test fails there.
    pages = running(world, "board", "page") + running(world, "crowd", "page")
    if not pages:
        return args[0].split()[0] not in ("sleep", "true", "exit", "echo")
    command = ["sh", "-c", *args] if kind == "CMD-SHELL" else args
    return world.exec(pages[0].name, command).exit_code != 0


def report_has_ended(world):
    states = [report.state for report in service(world, "morning", "report")]
    return expect(
        states and "running" not in states,
        expected="a report that has ended",
        found=", ".join(states) or "none",
        look="%lab view compose morning",
    )


def page(world, container, port="80"):
    """What a visitor of a port of the container reads."""
    visit = ["timeout", "3", "wget", "-qO-", f"http://127.0.0.1:{port}/"]
    return world.exec(container.name, visit).output


@check(
    title="Level 1: the page shows the notes",
    points=4,
    out_of=3,
    cell="level-1",
    hint=[
        "Services are indented below `services:`. In `ports`, the host port comes first.",
        "In a container, localhost is that container. Other services are reached by their names.",
        'Example:\nservices:\n  web:\n    ports: ["8000:80"]\n    environment: [DB_HOST=db]',
    ],
)
def repaired(world):
    pages = running(world, "board", "page")
    yield expect(
        bool(pages),
        expected="a running container of the service page in the project board",
        found="none",
        look="%lab view compose board",
    )
    if not pages:
        return
    ports = published(pages[0])
    yield expect(
        "80" in ports.values(),
        expected="a host port is published to port 80",
        found=", ".join(f"{here} to {inside}" for here, inside in ports.items()) or "no port",
        look="%compose -p board ps",
    )
    text = page(world, pages[0])
    yield expect(
        "milk" in text,
        expected="a page with the notes of the store",
        found=text.strip() or "no page",
        look="%docker exec board-page-1 wget -qO- 127.0.0.1",
    )


@check(
    title="Level 1: the notes are in a named volume",
    points=1,
    out_of=2,
    cell="level-1",
    hint=[
        "A named volume must also be declared under the top-level key `volumes`.",
        "Example:\nvolumes:\n  db-data:",
    ],
)
def kept(world):
    stores = running(world, "board", "store")
    yield expect(bool(stores), expected="a running store", found="none", look="%lab view compose")
    if not stores:
        return
    volumes = {mount["Destination"]: mount.get("Name", "") for mount in stores[0].details["Mounts"]}
    yield expect(
        volumes.get("/data", "").endswith("notes"),
        expected="the volume notes at /data",
        found=volumes.get("/data") or "nothing is mounted at /data",
        look="%lab view mounts board-store-1",
    )


@check(
    title="Level 2: three replicas are behind one proxy",
    points=4,
    out_of=3,
    cell="level-2",
    hint=[
        "Only the proxy needs `ports`. It reaches the replicas by their service name.",
        (
            "Example:\n  proxy:\n    image: busybox\n    command: nc -ll -p 80 -e nc web 80\n    "
            'ports: ["8000:80"]'
        ),
    ],
)
def scaled(world):
    pages = running(world, "crowd", "page")
    yield expect(
        len(pages) == 3 and not any(published(page) for page in pages),
        expected="three running pages without a published port",
        found=f"{len(pages)} running, {sum(bool(published(page)) for page in pages)} with a port",
        look="%compose -p crowd ps",
    )
    published_ports = running(world, "crowd", "door")
    yield expect(
        len(published_ports) == 1 and bool(published(published_ports[0])),
        expected="one running door with a published port",
        found=f"{len(published_ports)} running"
        if len(published_ports) != 1
        else f"ports {published(published_ports[0])}",
        look="%lab view compose crowd",
    )
    if not published_ports:
        return
    # A door may listen where it likes: its port of the machine leads there.
    inside = next(iter(published(published_ports[0]).values()), "80")
    answers = [page(world, published_ports[0], inside) for _ in range(12)]
    hosts = {text.split("\n")[0] for text in answers if "milk" in text}
    yield expect(
        len(hosts) > 1,
        expected="requests reach different replicas through the proxy, each with the notes",
        found=f"{len(hosts)} page(s) in twelve requests",
        look=f"%docker exec {published_ports[0].name} wget -qO- 127.0.0.1:{inside}",
    )


@check(
    title="Level 3: the report waits until the store is healthy",
    points=3,
    out_of=3,
    cell="level-3",
    hint=[
        "Give the store a `healthcheck` whose `test` fails until the port is open.",
        "Example of the long form:\n    depends_on:\n      db:\n        condition: service_healthy",
    ],
)
def waited(world):
    ended = eventually(lambda: report_has_ended(world), 5)
    reports = service(world, "morning", "report")
    if not reports:
        yield ended
        return
    report = reports[0]
    if not any(tests_readiness(world, store) for store in service(world, "morning", "store")):
        raise Missing(
            "a health check that fails until the store listens",
            found="none, or one that passes without a store",
            look="%docker inspect -f '{{json .Config.Healthcheck}}' morning-store-1",
        )
    yield expect(
        report.exit_code == 0 and "milk" in world.logs(report.name),
        expected="a report that has read the notes",
        found=f"exit code {report.exit_code}",
        look="%compose -p morning logs report",
    )
    needs = report.labels.get(f"{COMPOSE}depends_on", "")
    yield expect(
        "store:service_healthy" in needs,
        expected="it waits until the store is healthy",
        found="its container was created without that condition",
        look="%lab view compose morning",
        hint="A change to `depends_on` alone recreates no container. After correcting it, run "
        "`%compose -p morning down`, and then the cell.",
    )
    is_unchanged = report.command == ["nc", "store", "7000"] and report.restart_count == 0
    yield expect(
        is_unchanged and "store:service_healthy" in needs,
        expected="the report's own command, started once",
        found=f"{' '.join(report.command)}, restarted {report.restart_count} times",
        look="%docker inspect morning-report-1",
    )
