"""labkit's own `docker build`: BuildKit's steps, cache rules, checks and outputs."""

from __future__ import annotations

import json
import re
import sqlite3
import tarfile
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from pathlib import Path

import pytest

from labkit.client import Client
from labkit.client.ownership.removal import remove
from labkit.client.selection import Selection
from labkit.commands.docker.dispatch import main
from labkit.commands.docker.image import build_context
from labkit.commands.surface import BufferSurface
from tests.lab.conftest import Lab
from tests.support.acting import acting_for
from tests.support.differential import dockerfiles, recording

pytestmark = pytest.mark.slow


@dataclass
class Project:
    """A context directory, and labkit's client for the test's lab."""

    client: Client
    path: Path

    def docker(self, *args: str) -> tuple[int, str]:
        surface = BufferSurface()
        status = main(args, client=self.client, surface=surface, cwd=self.path)
        return status, surface.stdout + surface.stderr

    def ok(self, *args: str) -> str:
        status, output = self.docker(*args)
        assert status == 0, output
        return output

    def write(self, dockerfile: str) -> None:
        (self.path / "Dockerfile").write_text(dockerfile)

    def cached(self, dockerfile: str, *flags: str) -> list[str]:
        """Build, and return the keywords of the cached steps."""
        self.write(dockerfile)
        output = self.ok("build", *flags, ".")
        return re.findall(r"^#(?:\d+) \[.*?\d\] (\w+).*\n#\d+ CACHED$", output, re.MULTILINE)


@pytest.fixture
def project(clean_lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Project]:
    monkeypatch.delenv("DOCKER_BUILDKIT", raising=False)
    monkeypatch.setenv("LABKIT_HOME", str(clean_lab.paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(clean_lab.paths.run))
    client = Client(Selection.from_environment(), clean_lab.env["DOCKER_HOST"])
    result = Project(client, tmp_path / "context")
    result.path.mkdir()
    dockerfiles.write_context(result.path)
    (result.path / "unique").write_text(str(tmp_path))
    result.ok("pull", "-q", "busybox")
    yield result
    client.close()


@pytest.mark.release
def test_dockerfiles_build_as_docker_engine_was_recorded_building_them(project: Project) -> None:
    (project.path / "unique").unlink()
    answers = dockerfiles.answers(project.docker, project.path, dockerfiles.all_cases())
    differences = recording.differences(dockerfiles.recorded(), answers)
    assert {k: v for k, v in differences.items() if k not in dockerfiles.INTENDED} == {}
    assert differences.keys() == dockerfiles.INTENDED.keys()


def test_only_the_inputs_of_a_step_invalidate_its_cache(project: Project) -> None:
    text = 'FROM busybox\nLABEL v={}\nENV A={}\nCOPY unique /\nRUN true\nCMD ["a"]\n'
    assert project.cached(text.format(1, 1)) == []
    first = project.ok("build", "-q", ".")
    assert project.ok("build", "-q", ".") == first
    assert project.cached(text.format(2, 1)) == ["COPY", "RUN"]
    assert project.cached(text.format(2, 2)) == ["COPY"]
    assert project.cached(text.format(2, 2), "--no-cache") == []
    (project.path / "unique").write_text(f"{project.path} again")
    assert project.cached(text.format(2, 2)) == []


def test_a_build_reads_only_the_files_that_have_changed(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(build_context, "_TICK_NS", 0)
    project.cached("FROM busybox\nCOPY . /app\n")
    (project.path / "new").write_text(" and new")
    read, with_file = [], build_context.with_file

    def recorded(member: tarfile.TarInfo, path: str) -> Iterator[bytes]:
        read.extend([member.name] if member.isreg() else [])
        return with_file(member, path)

    monkeypatch.setattr(build_context, "with_file", recorded)
    project.ok("build", "-t", "edited", ".")
    assert read == ["new"]
    output = project.ok("run", "--rm", "edited", "cat", "/app/unique", "/app/new")
    assert output == f"{project.path.parent} and new"
    for args in (("builder", "prune", "-f"), ("build", "--no-cache", ".")):
        read.clear()
        project.ok(*args)
        project.ok("build", ".")
        assert read.count("unique") == 1


def test_a_loaded_image_serves_as_a_cache(project: Project) -> None:
    text = "FROM busybox\nCOPY unique /\nRUN date +%N > /a\n"
    project.cached(text, "-t", "warm")
    for line in ("save -o ../warm.tar warm", "rmi warm", "load -i ../warm.tar"):
        project.ok(*line.split())
    assert project.cached(text, "--cache-from", "type=registry,ref=warm") == ["COPY", "RUN"]


def test_a_failed_step_shows_its_output_and_line_and_leaves_no_container(project: Project) -> None:
    project.write("FROM busybox\nRUN echo why; \\\n  exit 3\n")
    status, output = project.docker("build", "-q", ".")
    assert status == 1
    assert re.search(r"^ > \[2/2\] RUN echo why;   exit 3:\n\d+\.\d+ why$", output, re.MULTILINE)
    assert "   2 | >>> RUN echo why; \\\n   3 | >>>   exit 3\n" in output
    assert output.endswith("did not complete successfully: exit code: 3\n")
    assert project.ok("ps", "-aq") == ""


def test_check_reports_warnings_and_builds_nothing(project: Project) -> None:
    project.write("FROM busybox\nENV DB_PASSWORD=x\nRUN false\n")
    status, output = project.docker("buildx", "build", "--check", "-t", "checked", ".")
    assert status == 1
    assert "WARNING: SecretsUsedInArgOrEnv" in output
    assert project.ok("images", "-q", "checked") == ""
    project.write("FROM busybox\nRUN false\n")
    assert "Check complete, no warnings found." in project.ok("build", "--check", ".")


def test_check_names_an_ignored_source_and_a_base_image_of_another_platform(
    project: Project,
) -> None:
    project.ok("import", "--platform", "linux/s390x", "pack.tar", "foreign")
    project.write("FROM foreign\nCOPY key.pem /\n")
    _, output = project.docker("build", "--check", ".")
    assert 'Base image foreign was pulled with platform "linux/s390x", expected "linux/' in output
    assert 'Attempting to Copy file "key.pem" that is excluded by .dockerignore' in output


def test_output_writes_a_directory_a_tar_and_an_image_archive(project: Project) -> None:
    project.write("FROM scratch\nCOPY note src /d/\n")
    outputs = ("../out", "type=tar,dest=../files.tar", "type=oci,dest=../image.tar,name=packed")
    project.ok("build", *(f"--output={text}" for text in outputs), ".")
    assert (project.path.parent / "out/d/deep/c.txt").read_text() == "src/deep/c.txt\n"
    with tarfile.open(project.path.parent / "files.tar") as archive:
        assert "d/note" in archive.getnames()
    assert "/d/note" in dockerfiles.files_of(project.path.parent / "image.tar")[0]


@pytest.mark.parametrize(
    ("flag", "message"),
    [
        ("--push", "tag is needed when pushing to registry"),
        ("--output=type=zip", 'exporter "zip" could not be found'),
        ("--output=note", "destination directory note is a file"),
        ("--progress=fancy", "invalid progress mode fancy"),
        ("--build-context=extra", "expected key=value"),
        ("--build-context=extra=nowhere", "nowhere is not a directory"),
        ("--platform=linux/amd64,linux/arm64", "one platform at a time"),
    ],
)
def test_invalid_flags_are_refused(project: Project, flag: str, message: str) -> None:
    project.write("FROM scratch\n")
    status, output = project.docker("build", flag, ".")
    assert (status, message in output) == (1, True), output


def test_the_live_form_ends_with_one_row_for_each_step(project: Project) -> None:
    project.cached("FROM busybox\nCOPY note /\n")
    last_frame = project.ok("build", "--progress=tty", ".").rpartition("[+] ")[2]
    assert re.match(r"Building \S+ \(5/5\) FINISHED\n", last_frame)
    assert " => CACHED [2/2] COPY note / " in last_frame


def test_docker_buildkit_0_keeps_the_classic_output(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_BUILDKIT", "0")
    project.write("FROM busybox\nCOPY note /\n")
    assert "Step 2/2 : COPY note /" in project.ok("build", ".")
    assert "[2/2] COPY note /" in project.ok("buildx", "build", ".")
    project.write("# check=error=true\nFROM busybox\nENV TOKEN=x\n")
    status, output = project.docker("build", ".")
    assert (status, "[Warning] SecretsUsedInArgOrEnv" in output) == (1, True), output


def test_images_shows_content_size_and_use(project: Project) -> None:
    project.ok("create", "busybox")
    title, row = project.ok("images", "busybox").splitlines()
    assert re.split(r" {2,}", title) == ["IMAGE", "ID", "DISK USAGE", "CONTENT SIZE", "EXTRA"]
    _, _, disk, content, extra = row.split()
    assert 0 < float(content.removesuffix("MB")) < float(disk.removesuffix("MB"))
    assert extra == "U"


def test_an_image_is_mounted_read_only(project: Project) -> None:
    project.cached("FROM scratch\nCOPY src /data\n", "-t", "data")
    mount = "--mount=type=image,src=data,dst=/m,image-subpath=data"
    status, output = project.docker("run", "--rm", mount, "busybox", "cp", "/m/a.txt", "/m/x")
    assert (status, "Read-only file system" in output) == (1, True), output
    assert project.ok("run", "--rm", mount, "busybox", "cat", "/m/a.txt") == "src/a.txt\n"
    _, output = project.docker("create", "--mount=type=image,src=nosuch,dst=/m", "busybox")
    assert "No such image: nosuch" in output


def test_a_subnet_without_an_address_is_a_free_one_of_that_size(project: Project) -> None:
    for name in ("first", "second"):
        project.ok("network", "create", "--subnet", "0.0.0.0/24", name)
    networks = json.loads(project.ok("network", "inspect", "first", "second"))
    subnets = {network["IPAM"]["Config"][0]["Subnet"] for network in networks}
    assert len(subnets) == 2
    assert all(re.fullmatch(r"172\.\d+\.\d+\.0/24", subnet) for subnet in subnets)
    assert "free /8" in project.docker("network", "create", "--subnet", "0.0.0.0/8", "big")[1]


TWO_STAGES = """FROM busybox AS tools
COPY unique /
RUN head -c 5000 /dev/urandom > /tool
FROM busybox
COPY --from=tools /tool /
"""


def cache_records(project: Project) -> list[dict]:
    return project.client.json("GET", "/system/df")["BuildCache"]


def test_cached_steps_are_no_images_and_outlive_them(project: Project) -> None:
    project.ok("builder", "prune", "-af")
    before = project.ok("images", "-aq")
    project.cached(TWO_STAGES, "-t", "staged")
    project.ok("rmi", "staged")
    assert project.ok("images", "-aq") == before
    project.ok("image", "prune", "-f")
    assert sorted(project.cached(TWO_STAGES)) == ["COPY", "COPY", "RUN"]
    large = [row for row in cache_records(project) if row["Size"] == 5000]
    assert sorted((row["Shared"], row["UsageCount"]) for row in large) == [(False, 2), (True, 2)]


def test_builder_prune_keeps_shared_steps_unless_all_and_never_harms_an_image(
    project: Project,
) -> None:
    project.ok("builder", "prune", "-af")
    project.cached(TWO_STAGES, "-t", "staged")
    project.ok("builder", "prune", "-af", "--filter", "until=1h")
    project.ok("builder", "prune", "-af", "--keep-storage", "1GB")
    project.ok("system", "prune", "-f", "--filter", "label=absent")
    assert len(cache_records(project)) == 3
    project.ok("builder", "prune", "-f")
    assert [row["Shared"] for row in cache_records(project)] == [True]
    project.ok("builder", "prune", "-af")
    assert cache_records(project) == []
    assert project.ok("run", "--rm", "staged", "wc", "-c", "/tool") == "5000 /tool\n"
    assert project.cached(TWO_STAGES) == []


def test_the_steps_of_a_failed_build_are_reused_and_pruned(project: Project) -> None:
    project.write(f"{TWO_STAGES}RUN false")
    assert project.docker("build", ".")[0] == 1
    assert project.docker("build", ".")[1].count("CACHED") == 3
    project.ok("builder", "prune", "-af")
    assert cache_records(project) == []


def test_a_chapters_cleanup_removes_only_the_steps_that_it_built(project: Project) -> None:
    own = "FROM busybox\nCOPY unique /\n"
    project.cached(own)
    with acting_for("chapter:05", "step"):
        project.cached(f"{own}RUN touch /more", "-q", "-t", "lesson")
    assert remove("chapter:05", selection=Selection.from_environment()).failed == []
    assert project.cached(f"{own}RUN touch /more") == ["COPY"]


def test_steps_that_an_earlier_release_stored_as_images_stay_usable(
    project: Project, clean_lab: Lab
) -> None:
    project.cached(TWO_STAGES, "-t", "staged")
    listed = project.ok("images", "-aq")
    image_id = project.ok("images", "-q", "--no-trunc", "staged").strip()
    last = max(cache_records(project), key=lambda row: row["CreatedAt"])["ID"]
    clean_lab.kill()
    with closing(sqlite3.connect(clean_lab.paths.host_data() / "image.db")) as index, index:
        index.execute("UPDATE images SET origin = 'build' WHERE origin = 'build-cache'")
        index.execute("UPDATE images SET parent = ? WHERE id = ?", (f"sha256:{last}", image_id))
        index.execute("DROP TABLE step_uses")
    clean_lab.start()
    assert project.ok("images", "-aq") == listed
    project.ok("rmi", "staged")
    assert len(project.cached(TWO_STAGES)) == 3
