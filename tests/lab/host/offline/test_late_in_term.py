"""What was fetched in the first week works after lists have expired and tags have moved."""

import pytest

from tests.lab.host.offline.test_course_images import lock_of
from tests.lab.host.offline.test_image_cache import FETCH, labkit_in, python_in
from tests.support.online.internet import mock_internet

pytestmark = [
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.mounted_root,
    pytest.mark.other_ids,
]
INSTALL = "apt-get update && apt-get install -y hello-mock"


@pytest.mark.slow
def test_expired_lists_install_from_the_cache_but_not_from_the_public_server(tmp_path):
    with mock_internet(["debian:latest"]) as internet:
        internet.publish_debian(age_days=77)
        lock = lock_of(internet, "debian:latest", install=INSTALL)
        internet.labkit("images", "fetch", "--lock", lock)
        run = ("docker", "run", "--rm", "debian", "sh", "-c", INSTALL)
        assert "is expired" in internet.labkit(*run, status=100)
        internet.cut()
        internet.labkit(*run)
        (tmp_path / "Dockerfile").write_text(f"FROM debian\nRUN {INSTALL}\n")
        internet.labkit("docker", "build", "-t", "mine", tmp_path)
        assert "APT_CONFIG" not in internet.labkit("docker", "inspect", "mine")


@pytest.mark.slow
@pytest.mark.parametrize("fetched", ["'nginx:1.31'", ""])
def test_the_ingress_runs_the_locked_nginx(fetched):
    with mock_internet(["nginx:latest"]) as internet:
        locked = internet.hub.tags["nginx:latest"]
        internet.move_tags()
        python_in(internet, "17", "-c", FETCH.replace("'busybox'", fetched))
        if fetched:
            internet.cut()
        controller = "-n ingress-nginx deployment/ingress-nginx-controller --timeout=90s"
        for line in (
            "kube start",
            "kubectl create ingress shop --class nginx --rule shop.test/=web:80",
            f"kubectl wait --for=create {controller}",
            f"kubectl rollout status {controller}",
        ):
            labkit_in(internet, "17", line)
        assert locked in labkit_in(internet, "17", "kubectl get pods -n ingress-nginx -o yaml")
        assert internet.hub.pulls == ["nginx"]


@pytest.mark.slow
def test_a_drill_runs_the_image_that_a_chapter_has_fetched(tmp_path):
    with mock_internet(["busybox:latest"]) as internet:
        python_in(internet, "01", "-c", FETCH)
        internet.move_tags()
        internet.labkit("drill", "start", "containers", "--seed=1", cwd=tmp_path)
        assert internet.hub.pulls == ["busybox"]
