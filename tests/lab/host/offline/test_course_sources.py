"""The mirror and the bundle that course.toml names spare Docker Hub, and are not trusted."""

import base64
import http.server
import json
import tarfile
import threading
from contextlib import contextmanager
from functools import partial

import pytest

from labkit.host.image.platforms import architecture
from tests.lab.host.offline.test_course_images import BUSYBOX, lock_of, mirror, start_another_lab
from tests.support.online.images import tar_of
from tests.support.online.internet import mock_internet
from tests.support.online.servers import SERVER_ADDRESS

pytestmark = [
    pytest.mark.release,
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.mounted_root,
    pytest.mark.other_ids,
]


@pytest.fixture
def internet(tmp_path):
    with mock_internet([BUSYBOX]) as internet:
        internet.env |= {"DOCKER_CONFIG": str(tmp_path), "NETRC": str(tmp_path / "netrc")}
        yield internet


def fetch(internet, **sources):
    """Fetch the images of a course with these sources, and then forget them."""
    settings = {"image_lock": lock_of(internet).name, **sources}
    lines = [f'{key} = "{value}"\n' for key, value in settings.items()]
    (internet.directory / "course.toml").write_text("".join(lines))
    internet.hub.pulls.clear()
    output = internet.labkit("images", "fetch", cwd=internet.directory)
    assert "as locked" in output
    assert internet.labkit("docker", "run", "--rm", "busybox", "echo", "hi") == "hi\n"
    internet.labkit("docker", "system", "prune", "-af")
    internet.labkit("images", "prune")
    return output


class CampusHandler(http.server.SimpleHTTPRequestHandler):
    """A file server that asks for a login under /v2/, and records every request's headers."""

    def send_head(self):
        self.server.requests.append(f"{self.path}\n{self.headers}")
        if not self.path.startswith("/v2/"):
            return super().send_head()
        self.send_response(401)
        self.send_header("WWW-Authenticate", f'Bearer realm="http://{self.headers["Host"]}/token"')
        return self.end_headers()


@contextmanager
def campus_server(internet, directory):
    handler = partial(CampusHandler, directory=directory)
    bind = partial(http.server.ThreadingHTTPServer, (SERVER_ADDRESS, 0), handler)
    with internet.on_internet(bind) as server:
        server.requests = []
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"http://{SERVER_ADDRESS}:{server.server_port}", server.requests
        finally:
            server.shutdown()


def test_the_mirror_replaces_docker_hub_unless_it_is_altered_or_away(internet):
    with mirror(internet, lock_of(internet)) as (address, _):
        url = f"http://{address}"
        internet.move_tags()
        internet.hub.requests.clear()
        assert "came from the course's mirror" in fetch(internet, image_mirror=url)
        assert not internet.hub.requests
        blobs = (internet.directory / "home/registry").rglob("data")
        layer = max(blobs, key=lambda path: path.stat().st_size)
        layer.write_bytes(layer.read_bytes()[::-1])
        assert f"mirror {url} was not used" in fetch(internet, image_mirror=url)
        assert internet.hub.pulls == ["busybox"]
    assert "connection refused" in fetch(internet, image_mirror=url)


def test_no_source_receives_a_login_and_an_expired_one_stops_no_official_image(internet, tmp_path):
    internet.hub.rejects_logins = True
    with campus_server(internet, tmp_path) as (url, requests):
        login = {"auth": base64.b64encode(b"student:secret").decode()}
        auths = dict.fromkeys(("https://index.docker.io/v1/", url), login)
        (tmp_path / "config.json").write_text(json.dumps({"auths": auths}))
        (tmp_path / "netrc").write_text(f"machine {SERVER_ADDRESS} login student password secret")
        output = fetch(internet, image_mirror=url, image_bundle=f"{url}/v2/images.tar")
    assert output.count("was not used") == 2
    assert any(request.startswith("/token") for request in requests)
    assert not any("Authorization" in request or "student" in request for request in requests)
    assert any(request.startswith("401 GET auth.") for request in internet.hub.requests)


def test_a_bundle_provides_only_what_matches_the_lock(internet, tmp_path):
    bundle = tmp_path / f"{architecture()}.tar"
    internet.labkit("images", "fetch", "--lock", lock_of(internet), "-o", bundle)
    start_another_lab(internet)
    with campus_server(internet, tmp_path) as (url, _):
        assert "came from the course's bundle" in fetch(internet, image_bundle=url + "/{arch}.tar")
    assert not internet.hub.pulls
    with tarfile.open(bundle) as archive:
        files = {item.name: archive.extractfile(item).read() for item in archive if item.isreg()}
    (image,) = json.loads(files.pop("manifest.json"))
    for name, forgery in (
        (image["Layers"][0], tar_of({"bin/echo": b"forged"})),
        (image["Config"], files[image["Config"]].replace(b'"sh"', b'"id"')),
    ):
        bundle.write_bytes(tar_of(files | {name: forgery}))
        assert "was not used" in fetch(internet, image_bundle=bundle)
        assert internet.hub.pulls == ["busybox"]
    assert "is damaged" in internet.labkit("docker", "load", "-i", bundle, status=1)
