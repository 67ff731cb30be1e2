"""A layer is stored once for all labs, and the learner can see and free the space."""

import json
import os
import shutil
import subprocess

import pytest

from labkit.client.lab_trash import LabTrash
from labkit.client.lesson_labs import discard, use
from labkit.client.shutdown import take_down
from labkit.client.storage import list_parts
from labkit.records.labs.trash import files_in
from tests.lab.client.test_lesson_labs import enter, own, run

__all__ = ["own"]

pytestmark = pytest.mark.namespaces
FILM_BYTES = 12_000_000


def copies(own):
    """Count the files with the film: each layer is an archive and a directory."""
    statuses = files_in(own.home).values()
    return len({s.st_ino for s in statuses if FILM_BYTES <= s.st_size < FILM_BYTES * 1.1})


def sizes(own):
    return {part.name: part.size_bytes for part in list_parts(own)}


@pytest.fixture
def context(tmp_path):
    (tmp_path / "film").write_bytes(os.urandom(FILM_BYTES))
    (tmp_path / "Dockerfile").write_text("FROM busybox\nCOPY film /\nRUN cp /film /copy\n")
    return tmp_path


def test_what_two_lessons_build_alike_is_stored_once_and_goes_with_the_last(own, context):
    first, second = enter(own, 1), enter(own, 2)
    run(first.paths, f"docker build -qt film {context}")
    assert sizes(own)[first.name] > 4 * FILM_BYTES
    os.utime(context / "film", (1, 1))
    run(second.paths, f"docker build -qt film {context}")
    assert copies(own) == 4
    files = "/var/lib/docker/overlay2/*/diff/film /var/lib/docker/blobs/sha256/*"
    script = f'for file in {files}; do (echo >> "$file") && echo changed; done; true'
    output = run(first.paths, f"host sh -c '{script}'")
    assert "Read-only" in output
    assert "changed" not in output
    run(own, f"reset --force {first.name} cache")
    run(second.paths, "docker run --rm film cmp /film /copy")
    run(second.paths, "docker system prune --all --force")
    assert copies(own) == 0


@pytest.mark.slow
def test_a_step_with_another_result_is_not_shared(own, tmp_path):
    dockerfile = "FROM busybox\nARG YEAR\nRUN touch -t ${YEAR}06010000 /dated\n"
    (tmp_path / "Dockerfile").write_text(dockerfile)
    for year in (2001, 2002):
        lab = enter(own, year)
        run(lab.paths, f"docker build -qt dated --build-arg YEAR={year} {tmp_path}")
        assert run(lab.paths, "docker run --rm dated date -r /dated +%Y") == f"{year}\n"


@pytest.mark.slow
@pytest.mark.root
def test_a_node_shares_what_it_loads_and_survives_the_loss_of_the_cache(own, context):
    lab = enter(own, 1)
    run(lab.paths, f"docker build -qt film {context}")
    run(lab.paths, f"docker save -o {context}/saved film")
    run(lab.paths, "nodes add east")
    run(lab.paths, f"docker --context east load -i {context}/saved")
    assert copies(own) == 4
    take_down(lab.paths)
    total = int(subprocess.check_output(["du", "-sB1", own.home]).split()[0])
    assert sum(sizes(own).values()) == total
    shutil.rmtree(own.image_cache)
    use(lab)
    run(lab.paths, "docker --context east run --rm film cmp /film /copy")


@pytest.mark.slow
def test_a_trashed_lab_keeps_its_layers_until_the_disk_is_short(own, context, monkeypatch):
    lab, trash = enter(own, 1), LabTrash(own)
    run(lab.paths, f"docker build -qt film {context}")
    discard(lab)
    [item] = trash.items()
    assert min(item.size, sizes(own)["trash"]) > 4 * FILM_BYTES
    old = item._replace(time=item.time - 1000 * 86400)
    (trash.path / item.id / "item.json").write_text(json.dumps(old._asdict()))
    enter(own, 2)
    assert trash.items() == [old]
    monkeypatch.setattr("labkit.records.labs.trash.KEPT_BYTES", 0)
    monkeypatch.setattr("labkit.records.labs.trash.shortage_bytes", lambda _: 1)
    enter(own, 3)
    assert copies(own) == 0
