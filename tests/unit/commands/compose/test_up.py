"""`up --detach`, `create` and `scale`.

Follows docs/reference/compose_up.md, cmd/compose/up.go and pkg/compose/convergence.go of
docker/compose.
"""

import pytest

from labkit.base.files.stored_file import lock_file
from tests.unit.commands.compose.surfaces import Screen

SHOP = """
services:
  web: {image: app, depends_on: [db]}
  db: {image: app, volumes: ['data:/data', /cache]}
volumes: {data: }
"""
CHANGED = SHOP.replace("image: app", "image: app, user: me")
WEB = "services: {web: {image: app}}"


def recreated(engine):
    return sorted(name.split("-")[1] for name in engine.names("destroy"))


def volume_at(engine, target):
    mounts = engine.containers["shop-db-1"].mounts
    return next(mount["Name"] for mount in mounts if mount["Destination"] == target)


def test_up_creates_everything_and_starts_dependencies_first(compose, engine):
    screen = compose.up(SHOP)
    assert engine.names("start") == ["shop-db-1", "shop-web-1"]
    assert screen.statuses("Network shop_default") == ["Creating", "Created"]
    assert screen.statuses('Volume "shop_data"') == ["Creating", "Created"]
    assert screen.statuses("Container shop-db-1") == ["Creating", "Created", "Starting", "Started"]


def test_a_second_up_changes_nothing(compose, engine):
    compose.up(SHOP)
    screen = compose("up -d")
    assert {request.method for request in engine.requests} == {"GET"}
    assert screen.stderr == " Container shop-db-1  Running\n Container shop-web-1  Running\n"


@pytest.mark.parametrize(
    ("line", "states"),
    [
        ("up -d db", {"shop-db-1": "running"}),
        ("up -d --no-deps web", {"shop-web-1": "running"}),
        ("up --no-start web", {"shop-db-1": "created", "shop-web-1": "created"}),
        ("create db", {"shop-db-1": "created"}),
        ("up -d --scale db=2 db", {"shop-db-1": "running", "shop-db-2": "running"}),
        ("scale web=1", {"shop-db-1": "running", "shop-web-1": "running"}),
        ("scale --no-deps web=2", {"shop-web-1": "running", "shop-web-2": "running"}),
    ],
)
def test_the_command_line_selects_the_containers(compose, engine, line, states):
    compose.write(SHOP)
    compose(line)
    assert engine.states() == states


@pytest.mark.parametrize(
    ("keys", "names"),
    [
        ("scale: 2", ["shop-web-1", "shop-web-2"]),
        ("deploy: {replicas: 2}", ["shop-web-1", "shop-web-2"]),
        ("deploy: {replicas: 0}", []),
        ("container_name: shop0", ["shop0"]),
    ],
)
def test_the_file_sets_the_number_and_names_of_containers(compose, engine, keys, names):
    compose.up(f"services: {{web: {{image: app, {keys}}}}}")
    assert sorted(engine.containers) == names


def test_scaling_down_stops_and_removes_the_highest_numbers(compose, engine):
    compose.up(WEB, "--scale web=3")
    screen = compose("scale web=2")
    assert sorted(engine.containers) == ["shop-web-1", "shop-web-2"]
    assert screen.statuses("Container shop-web-3") == ["Stopping", "Stopped", "Removing", "Removed"]


@pytest.mark.parametrize(
    ("text", "arguments", "services"),
    [
        (CHANGED, "", ["db", "web"]),
        (CHANGED, "web", ["db", "web"]),
        (CHANGED, "--no-recreate web", []),
        (SHOP, "--force-recreate", ["db", "web"]),
        (SHOP, "--force-recreate web", ["web"]),
        (SHOP, "--always-recreate-deps web", ["db"]),
    ],
)
def test_what_is_recreated_depends_on_changes_and_flags(compose, engine, text, arguments, services):
    compose.up(SHOP)
    compose.up(text, arguments)
    assert recreated(engine) == services
    assert engine.states() == {"shop-db-1": "running", "shop-web-1": "running"}


def test_a_new_image_under_the_same_tag_recreates_the_container(compose, engine):
    compose.up(WEB)
    image = engine.add_image("app")
    screen = compose("up -d --timeout 3")
    container = engine.containers["shop-web-1"]
    assert container.image_id == image["Id"]
    assert container.endpoints["shop_default"]["Aliases"] == ["shop-web-1", "web"]
    assert screen.statuses("Container shop-web-1") == [
        "Recreate",
        "Recreated",
        "Starting",
        "Started",
    ]
    assert [request.query for request in engine.sent("POST", "/stop")] == [{"t": "3"}]


@pytest.mark.parametrize(("arguments", "is_kept"), [("--force-recreate", True), ("-V", False)])
def test_anonymous_volumes_survive_recreation_unless_renewed(compose, engine, arguments, is_kept):
    compose.up(SHOP)
    before = volume_at(engine, "/cache")
    compose(f"up -d {arguments}")
    assert (volume_at(engine, "/cache") == before) is is_kept


def test_a_volume_of_the_image_is_inherited_once(compose, engine):
    engine.add_image("app", Config={"Volumes": {"/data": {}, "/cache": {}, "/logs": {}}})
    compose.up(SHOP)
    before = engine.containers["shop-db-1"].mounts
    compose("up -d --force-recreate")
    assert sorted(engine.containers["shop-db-1"].mounts, key=str) == sorted(before, key=str)


@pytest.mark.parametrize(
    ("keys", "field", "reference"),
    [
        ("network_mode: 'service:db'", "NetworkMode", "container:{}"),
        ("ipc: 'service:db'", "IpcMode", "container:{}"),
        ("volumes_from: [db]", "VolumesFrom", "['{}']"),
    ],
)
def test_a_container_follows_the_one_whose_resources_it_shares(
    compose, engine, keys, field, reference
):
    text = f"services: {{web: {{image: app, {keys}}}, db: {{image: app, user: %s}}}}"
    for user, expected in (("a", []), ("a", []), ("b", ["db", "web"])):
        compose.up(text % user)
        assert recreated(engine) == expected
        owner = engine.containers["shop-db-1"]
        assert str(engine.containers["shop-web-1"].host[field]) == reference.format(owner.id)


def test_a_new_service_joins_the_network_of_an_existing_container(compose, engine):
    compose.write("services: {web: {image: app, network_mode: 'service:db'}, db: {image: app}}")
    compose("up -d db")
    compose("up -d --no-deps web")
    mode = engine.containers["shop-web-1"].host["NetworkMode"]
    assert mode == f"container:{engine.containers['shop-db-1'].id}"


@pytest.mark.parametrize(("restart", "started"), [("true", ["db", "web"]), ("false", ["db"])])
def test_restart_in_depends_on_restarts_the_dependent(compose, engine, restart, started):
    text = SHOP.replace("[db]", f"{{db: {{condition: service_started, restart: {restart}}}}}")
    compose.up(text)
    compose.up(text.replace("/cache", "/tmp"))
    assert engine.names("start") == [f"shop-{service}-1" for service in started]


def test_up_resumes_paused_containers_and_starts_stopped_ones(compose, engine):
    compose.up(SHOP)
    compose("pause web")
    compose("stop db")
    compose("up -d")
    assert engine.actions == [("start", "shop-db-1"), ("unpause", "shop-web-1")]


def test_a_changed_network_is_replaced_with_its_containers(compose, engine):
    compose.up(WEB)
    compose.up(WEB + "\nnetworks: {default: {internal: true}}")
    assert engine.networks["shop_default"]["Internal"]
    assert recreated(engine) == ["web"]


def test_a_stopped_container_whose_network_was_pruned_is_recreated(compose, engine):
    compose.up(SHOP)
    compose("stop")
    engine.request("DELETE", "/networks/shop_default")
    compose("up -d db")
    compose("up -d")
    assert recreated(engine) == ["web"]


def test_a_key_that_names_another_volume_recreates_the_container(compose, engine):
    compose.up(SHOP)
    compose.up(SHOP.replace("data: }", "data: {name: rows}}"))
    assert volume_at(engine, "/data") == "rows"


@pytest.mark.parametrize(
    ("arguments", "answers", "driver"),
    [("", None, "local"), ("--yes", None, "nfs"), ("", ["Y"], "nfs"), ("", [""], "local")],
)
def test_a_changed_volume_is_recreated_only_with_consent(
    compose, engine, arguments, answers, driver
):
    compose.up(SHOP)
    compose.write(SHOP.replace("data: }", "data: {driver: nfs}}"))
    screen = compose(f"up -d {arguments}", screen=Screen(answers=answers))
    assert engine.volumes["shop_data"]["Driver"] == driver
    assert engine.states() == {"shop-db-1": "running", "shop-web-1": "running"}
    message = 'Volume "shop_data" exists but doesn\'t match configuration in compose file.'
    assert (message in screen.stdout + screen.stderr) is not bool(arguments)


@pytest.mark.parametrize(("option", "names"), [("", []), ("--all-resources", ["shop_spare"])])
def test_unused_resources_are_created_only_on_request(compose, engine, option, names):
    compose.write(WEB + "\nnetworks: {spare: }\nvolumes: {spare: }")
    compose(f"{option} up -d")
    assert (sorted(engine.networks), list(engine.volumes)) == (["shop_default", *names], names)


EXTERNAL = """
services: {web: {image: app, networks: [lan], volumes: ['data:/data']}}
networks: {lan: {external: true, name: office}}
volumes: {data: {external: true, name: rows}}
"""


def test_external_resources_must_exist_and_are_never_removed(compose, engine):
    compose.write(EXTERNAL)
    assert compose.error("up -d") == "network office declared as external, but could not be found"
    engine.json("POST", "/networks/create", {"Name": "office"})
    assert compose.error("up -d") == 'external volume "rows" not found'
    engine.json("POST", "/volumes/create", {"Name": "rows"})
    compose("up -d")
    assert engine.sent("POST", "/(networks|volumes)/create") == []
    compose("--all-resources up -d")
    assert engine.actions == []
    compose("--all-resources down --volumes")
    assert (list(engine.networks), list(engine.volumes)) == (["office"], ["rows"])


@pytest.mark.parametrize(("is_manager", "code"), [(False, 0), (True, 1)])
def test_a_swarm_worker_may_use_an_overlay_that_it_does_not_list(compose, engine, is_manager, code):
    engine.swarm = {"LocalNodeState": "active", "ControlAvailable": is_manager}
    engine.json("POST", "/volumes/create", {"Name": "rows"})
    compose.write(EXTERNAL)
    compose("up -d", code=code)


@pytest.mark.parametrize(
    ("arguments", "variable", "warns", "is_kept"),
    [
        ("", "A=1", True, True),
        ("", "COMPOSE_IGNORE_ORPHANS=true", False, True),
        ("", "COMPOSE_IGNORE_ORPHANS=false", True, True),
        ("--remove-orphans", "A=1", False, False),
        ("", "COMPOSE_REMOVE_ORPHANS=1", False, False),
        ("--remove-orphans=false", "COMPOSE_REMOVE_ORPHANS=1", True, True),
    ],
)
def test_orphans_are_reported_or_removed(
    compose, engine, monkeypatch, arguments, variable, warns, is_kept
):
    compose.up(SHOP)
    monkeypatch.setenv(*variable.split("="))
    screen = compose.up(WEB, arguments)
    assert ("Found orphan containers ([shop-db-1])" in screen.stderr) is warns
    assert ("shop-db-1" in engine.containers) is is_kept


def test_the_env_file_can_silence_the_warning_about_orphans(compose):
    compose.up(SHOP)
    compose.write("COMPOSE_IGNORE_ORPHANS=true", ".env")
    assert "orphan" not in compose.up(WEB).stderr


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("up -d --abort-on-container-exit", "--detach cannot be combined with"),
        ("up -d --attach web", "--detach cannot be combined with"),
        ("up -d --watch", "--detach cannot be combined with"),
        ("up --wait --exit-code-from web", "--wait cannot be combined with"),
        ("up --wait --attach-dependencies", "--wait cannot be combined with"),
        (
            "up --abort-on-container-exit --abort-on-container-failure",
            "--abort-on-container-failure cannot",
        ),
        ("up --attach web --attach-dependencies", "cannot combine --attach and"),
        ("up --watch --no-build", "--no-build and --watch are incompatible"),
        ("up --build --no-build", "--build and --no-build are incompatible"),
        ("create --force-recreate --no-recreate", "--force-recreate and --no-recreate are"),
        ("up --always-recreate-deps --no-recreate", "--always-recreate-deps and --no-recreate"),
        ("up -V --no-recreate", "--no-recreate and --renew-anon-volumes are incompatible"),
        ("up --pull often", "invalid --pull option"),
        ("up -d --scale wbe=2", "no such service: wbe"),
        ("up --exit-code-from wbe", "no such service: wbe"),
        ("scale web", "invalid scale specifier: web"),
        ("scale web=many", "invalid scale specifier: can't parse replica value as int: web=many"),
        ("scale web=2", 'WARNING: The "web" service is using the custom container name "only"'),
        ("scale web=201", 'cannot scale service "web" to 201'),
    ],
)
def test_an_invalid_command_line_changes_nothing(compose, engine, line, message):
    compose.write("services: {web: {image: app, container_name: only}}")
    assert compose.error(line).startswith(message)
    assert engine.containers == engine.networks == {}


def test_a_network_that_cannot_be_created_stops_everything(compose, engine):
    compose.write(WEB + "\nnetworks: {default: {name: Office}}")
    engine.fail("POST", "/networks/create")
    screen = compose("up -d", code=1)
    assert (
        "failed to create network Office: Error response from daemon: disk on fire" in screen.stderr
    )
    assert screen.statuses("Network Office") == ["Creating", "Error"]
    assert engine.containers == {}


def test_a_failed_start_keeps_dependents_from_starting(compose, engine):
    compose.write(SHOP)
    engine.fail("POST", "shop-db-1/start")
    screen = compose("up -d", code=1)
    assert (screen.statuses("Container shop-db-1")[-1], screen.hints) == ("Error", [])
    assert engine.names("start") == []


def test_a_taken_port_is_explained_with_its_owner(compose, engine):
    compose.up("services: {db: {image: app, ports: ['8080:5432']}}")
    compose.write("services: {web: {image: app, ports: ['8443:443', '8080:80']}}")
    [hint] = compose("up -d", code=1).hints
    assert "host port 8080 is already used by shop-db-1" in hint
    assert '"8080-8089:80"' in hint


def test_a_port_of_another_program_is_explained(compose, engine):
    compose.write("services: {web: {image: app, ports: ['8080:80']}}")
    engine.fail("POST", "/start", message="listen tcp 0.0.0.0:8080: bind: address already in use")
    assert "used by a program outside the lab" in compose("up -d", code=1).hints[0]


def test_up_goes_on_when_another_client_creates_the_network_first(compose, engine):
    compose.write(WEB)
    network = {"Name": "shop_default"}
    engine.before(
        "POST", "/networks/create", lambda: engine.json("POST", "/networks/create", network)
    )
    compose("up -d")
    assert engine.states() == {"shop-web-1": "running"}


def test_a_name_that_a_foreign_container_holds_is_an_error(compose, engine):
    engine.json("POST", "/containers/create", {"Image": "app"}, query={"name": "shop-web-1"})
    compose.write(WEB)
    assert 'The container name "/shop-web-1" is already in use' in compose.error("up -d")
    assert engine.names("destroy") == []


def test_a_second_command_waits_for_the_projects_lock(compose, engine, tmp_path):
    compose.up(WEB)
    [path] = (tmp_path / "compose").iterdir()
    with path.open() as holder, path.open() as probe:
        assert lock_file(holder, timeout_s=0)

        def check_that_the_lock_is_held():
            assert not lock_file(probe, timeout_s=0)

        engine.before("POST", "/containers/create", check_that_the_lock_is_held)
        screen = Screen(when={"Waiting for another compose command": holder.close})
        compose("scale web=2", screen=screen)
        assert holder.closed


def test_a_link_names_a_container_that_already_exists(compose, engine):
    compose.write("services: {web: {image: app, links: [db]}, db: {image: app}}")
    compose("--compatibility up -d db")
    compose("up -d web")
    assert "shop_db_1:db" in engine.containers["shop-web-1"].endpoints["shop_default"]["Links"]


def test_a_read_only_anonymous_volume_stays_read_only(compose, engine):
    compose.up(SHOP.replace("/cache", "{type: volume, target: /cache, read_only: true}"))
    before = engine.containers["shop-db-1"].mounts
    assert [mount["RW"] for mount in before] == [True, False]
    compose("up -d --force-recreate")
    assert engine.containers["shop-db-1"].mounts == before
