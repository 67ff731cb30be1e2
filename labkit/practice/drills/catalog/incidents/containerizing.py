"""The incident of exercise 25: someone else's application fails after its move into containers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.probes import succeeds
from labkit.practice.drills.catalog.incidents.small_apps import (
    draw_variable,
    expect_printed,
    service_container,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_README = """\
# Bookings

`sh build` puts the programs into `dist`, and generates the static files beside it.
At run time, the programs need the static files and `migrations`, all under `/app`.

| command | purpose |
|---|---|
| `dist/server` | serves the bookings on the port `PORT`; its other settings are in `.env` |
| `dist/migrate` | adds the columns that the database lacks; it is safe to run again |
| `dist/restore FILE` | replaces the database with a dump |

The database is a text file in `<data>`. A nightly job puts a dump of it into the volume `<dumps>`.
"""
_BUILD = """\
mkdir dist <assets>
cp src/* dist/
chmod +x dist/*
echo "Today's bookings" > <assets>/heading.txt
"""
_SERVER = """\
#!/bin/sh
fail() { echo "fatal: $1 is missing" >&2; exit 1; }
[ -e /app/<assets>/heading.txt ] || fail "the file /app/<assets>/heading.txt"
[ -n "$<variable>" ] || fail "the setting <variable>"
head -n 1 <data>/bookings | grep -qw <column> || fail "the column <column>"
mkdir -p /tmp/www/cgi-bin
cat > /tmp/www/cgi-bin/index.cgi <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\\n\\n%s\\n' "$<variable>"
cat /app/<assets>/heading.txt
head -n 1 <data>/bookings | grep -qw <column> && cat <data>/bookings
END
chmod +x /tmp/www/cgi-bin/index.cgi
echo "listening on port $PORT"
trap exit TERM
httpd -f -p "$PORT" -h /tmp/www & wait
"""
_MIGRATE = """\
#!/bin/sh
[ -s <data>/bookings ] || echo id > <data>/bookings
for migration in /app/migrations/*; do
    column=$(cat "$migration")
    if head -n 1 <data>/bookings | grep -qw "$column"; then
        echo "already applied: $migration"
    else
        sed -i "1s/$/ $column/" <data>/bookings && echo "applied: $migration"
    fi
done
"""
_RESTORE = """\
#!/bin/sh
cp "$1" <data>/bookings && echo "restored $(grep -c . "$1") lines from $1"
"""
_COPY_ASSETS = "COPY --from=build /src/<assets> <assets>\n"
_DOCKERFILE = f"""\
FROM busybox AS build
WORKDIR /src
COPY . .
RUN sh build

FROM busybox
WORKDIR /app
COPY --from=build /src/dist dist
{_COPY_ASSETS}\
COPY migrations migrations
ENV PORT=<port>
CMD ["dist/server"]
"""
_COMPOSE_FILE = """\
name: <app>
services:
  migrate:
    build: .
    command: dist/migrate
    volumes:
      - data:<data>
      - dumps:/dumps:ro
  web:
    build: .
    env_file: .env
    volumes:
      - data:<data>
    depends_on:
      migrate:
        condition: service_completed_successfully
volumes:
  data:
    name: <volume>
    external: true
  dumps:
    name: <dumps>
    external: true
"""
# The last dump is empty, as after a `>` whose command has failed.
_OLD_SERVER = """\
docker volume create <volume>
docker volume create <dumps>
docker run --rm --network none -v <volume>:/data -v <dumps>:/dumps busybox sh -c '\
echo id guest > /data/bookings; echo <older_booking> choir >> /data/bookings; \
cp /data/bookings /dumps/night-<first_night>; echo <booking> chess >> /data/bookings; \
cp /data/bookings /dumps/night-<good_night>; touch /dumps/night-<last_night>'
"""
_BOOKINGS = ("<older_booking> choir", "<booking> chess")
_VISIT = "wget -qO- 127.0.0.1:<port>"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    app, night, booking = values["app"], random.randrange(100, 900), random.randrange(10**4, 10**5)
    return {
        "web_service": "web",
        "web": f"{app}-web",
        "migrate": f"{app}-migrate",
        "dumps": f"{app}-dumps",
        "assets": f"static-{random.getrandbits(16):04x}",
        "variable": draw_variable(random, "TITLE", "NAME", "BANNER", "GREETING"),
        "column": f"phone_{random.randrange(1000, 10000)}",
        "older_booking": booking - random.randrange(5, 500),
        "booking": booking,
        "first_night": night,
        "good_night": night + 1,
        "last_night": night + 2,
    }


def _judge_page(app: App) -> Iterator[Verdict]:
    request = f"timeout 3 {_VISIT}"
    yield expect_printed(app, "web", request, "<item> <price>", "there is no such page")
    yield expect_printed(app, "web", request, "<booking> chess", "bookings are missing")


def _judge_image(app: App) -> Iterator[Verdict]:
    web = service_container(app, "web")
    paths = [mount["Destination"] for mount in web.details["Mounts"]]
    paths += [change["Path"] for change in app.world.changes(web.name)]
    yield expect(
        not any(path.startswith("/app") for path in paths),
        expected="/app as it is in the image",
        found="the container has other files there",
    )
    yield expect_printed(app, "web", "cat /app/dist/server", _SERVER, "the server was changed")
    yield expect_printed(app, "web", "cat /app/migrations/*", "<column>", "it is incomplete")


def _judge_migrations(app: App) -> Verdict:
    dependencies = service_container(app, "web").labels.get("com.docker.compose.depends_on", "")
    return expect(
        "migrate:service_completed_successfully" in dependencies,
        expected="web waits for the success of migrate",
        found="it does not",
    )


def _judge_source(app: App) -> Iterator[Verdict]:
    command = " ".join(service_container(app, "web").command)
    yield expect("dist/server" in command, expected="", found="web runs another program")
    request = f"timeout 3 {_VISIT}"
    yield expect_printed(app, "web", request, "Today's bookings", "a part of it is missing")
    searches = (f"grep '{booking}' <data>/bookings" for booking in _BOOKINGS)
    is_complete = succeeds(app, "web", " && ".join(searches))
    yield expect(is_complete, expected="", found="the database lacks a booking")


def _judge_title(app: App) -> Verdict:
    image = app.world.image(service_container(app, "web").details["Image"])
    setting = f"{app['variable']}={app['item']} {app['price']}"
    return expect(setting not in (image["Config"].get("Env") or ()), expected="", found="it is")


_LISTS = Goal("The page has the title from .env, and lists every booking", "", _judge_page)
_LOG = "docker compose logs web"
_MISSING = "What is the server missing? Give only its name or path, as the log does."
_RUN = "docker compose run --rm migrate"
_DUMPS = f"{_RUN} grep -r . /dumps"

_CONTAINERIZING = Scene(
    platform="compose",
    description="The Compose project <app> runs a booking system, which has a README.",
    visit=f"docker exec <web>-1 {_VISIT}",
    files={
        "compose.yaml": _COMPOSE_FILE,
        "Dockerfile": _DOCKERFILE,
        ".dockerignore": "Dockerfile\ncompose.yaml\n.env\n**/*.md\n",
        ".env": "<variable>=<item> <price>\n",
        "README.md": _README,
        "build": _BUILD,
        "src/server": _SERVER,
        "src/migrate": _MIGRATE,
        "src/restore": _RESTORE,
        "migrations/001-guest": "guest\n",
        "migrations/002-backup-phone": "<column>\n",
    },
    prepare=_OLD_SERVER,
    deploy="docker compose up -d --build",
    redeploy="docker compose --project-directory <directory> up -d --build",
    first_hint="Read the logs of both services. Then compare what the README says that the "
    "programs need with what a container has: `docker compose run --rm` can show you.",
    goals=(
        _LISTS,
        Goal("The whole program comes from the image, unchanged", "", _judge_image),
        Goal("The server starts after the migrations", "", _judge_migrations),
        Goal(
            "The page is the server's own, complete, and from a complete database",
            "",
            _judge_source,
            added_after="0.8.0",
        ),
        Goal("Its title is not built into the image", "", _judge_title, added_after="0.8.0"),
    ),
    loss=loss_of({"the latest booking": "<booking> chess"}),
    draw=_draw,
    variants=(
        Variant(
            "bookings-final-stage",
            breaks=_LISTS,
            report="We made the image much smaller, and now there is no page.",
            cause="The build stage generated the static files, but the final stage did not copy "
            "them.",
            hint="Which step creates what the server misses, and in which stage does it stay?",
            edit=(_COPY_ASSETS, ""),
            diagnose=f"{_LOG}\n{_RUN} ls /app",
            shows="heading.txt is missing",
            evidence=Evidence(_MISSING, "/app/<assets>/heading.txt", _LOG),
        ),
        Variant(
            "bookings-ignored-migration",
            breaks=_LISTS,
            report="The new version works on my laptop, but there is no page in the container.",
            cause="A pattern in .dockerignore also matched the newest migration, so the image "
            "lacked it, and migrate succeeded without it.",
            hint="Compare the log of migrate with the directory migrations. What decides which "
            "files a build gets?",
            edit=("**/*.md\n", "**/*backup*\n**/*.md\n"),
            diagnose=f"docker compose logs\n{_RUN} ls migrations",
            shows="<column> is missing",
            evidence=Evidence(_MISSING, "<column>", "docker compose logs"),
        ),
        Variant(
            "bookings-dotenv",
            breaks=_LISTS,
            report="We copied all files from the old server as they were, and there is no page.",
            cause="Compose reads .env only to fill in `${…}`. Its variables reach a container "
            "through `env_file` or `environment`.",
            hint="The setting is in a file. Does `docker compose config` pass it to the service?",
            edit=("    env_file: .env\n", ""),
            diagnose=f"{_LOG}\ndocker compose config web",
            shows="<variable> is missing",
            evidence=Evidence(_MISSING, "<variable>", _LOG),
        ),
        Variant(
            "bookings-emptied-database",
            breaks=_LISTS,
            report="A colleague wanted to cancel one booking, and now the page lists none.",
            cause="The rows were deleted, and the newest dump was empty. The one before it had an "
            "earlier version's columns, so it needed the migrations after the restore.",
            hint="Read the dumps before you restore one. Which version of the program wrote them?",
            after="docker run --rm --network none -v <volume>:/data busybox "
            "sed -i 1!d /data/bookings",
            diagnose=_DUMPS,
            shows="<booking>",
            evidence=Evidence("What is the ID of the latest lost booking?", "<booking>", _DUMPS),
            repair=f"{_RUN} dist/restore /dumps/night-<good_night>\n{_RUN}",
        ),
    ),
)

INCIDENTS = (Incident("containerizing", _CONTAINERIZING, chapter="25", topic="compose"),)
