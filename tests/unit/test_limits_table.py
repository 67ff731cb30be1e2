"""The manual's table of limits has the numbers of the source."""

import re
from importlib import import_module
from operator import attrgetter
from pathlib import Path

MANUAL = Path(__file__).parents[2] / "docs/differences.md"
UNITS = {"": 1, " kB": 1000, " MiB": 1 << 20, " GiB": 1 << 30, " TiB": 1 << 40}
# The start of each row, and the constants of its numbers, as MODULE:NAME or as :NAME for the same.
ROWS = {
    "a manifest": "base.files.text_files:FILE_BYTES_MAX",
    "a Compose file": "base.files.text_files:SETTINGS_BYTES_MAX",
    "a YAML": "base.files.yaml_loader:DEPTH_MAX :_MAX_VALUES :_MAX_ALIASED_NODES",
    "a Compose document": "commands.compose_file.document:_NODES_MAX",
    "a Compose project": "commands.compose_file.assemble:_FILES_MAX :_DEPTH_MAX :_VALUES_MAX",
    "an interpolated": """commands.compose_file.interpolate:_LENGTH_MAX :_NESTING_MAX
        host.image.builder.dockerfile.expand:_MAX_DEPTH""",
    "a Dockerfile": """base.files.text_files:DOCKERFILE_BYTES_MAX
        host.image.builder.dockerfile.parser:_MAX_STAGES""",
    "the secrets": "commands.docker.image.build_secrets:_BYTES_MAX",
    "the context": """daemon.api.docker.buildkit.file_sync:_ENTRIES_MAX :_FILE_BYTES_MAX
        daemon.api.docker.buildkit.solve:_PATTERNS_MAX""",
    "an archive for": "host.image.save_load:_MAX_MEMBERS",
    "a request to the Engine": "daemon.http.call:JSON_BODY_BYTES_MAX :_DEPTH_MAX",
    "a request to the Kubernetes": "daemon.kube.apiserver.request_info:_BODY_MAX",
    "a Go or": "base.go.template.eval:NESTING_MAX :_REPETITIONS_MAX :_OUTPUT_MAX",
    "a directory": "base.files.trees:TREE_DEPTH_MAX",
    "published ports": "base.dockerapi.port_limit:PUBLISHED_PORTS_MAX",
    "nodes": "daemon.nodes.registry:REAL_MAX :HOLLOW_MAX daemon.nodes.fleet:_SWARM_NODES_MAX",
    "tasks": "cluster.swarm.specs:MAX_REPLICAS",
    "`replicas`": """cluster.kube.apiserver.admission.replica_limit:_BASE_LIMIT :_PODS_PER_NODE
        :_CLUSTER_PODS_MAX""",
    "containers": "commands.compose.convert.desired_state:_MAX_SCALE",
    "all Gateways": """cluster.kube.gateway.listeners:_LISTENERS_MAX
        cluster.kube.gateway.attachment:_CONFIG_BYTES_MAX""",
    "a path": "cluster.kube.gateway.rules:_TEXT_MAX",
    "`labkit load`": "load.scenario_table:RATE_MAX load.options:_SECONDS_MAX",
    "the output": "jupyter.magics.stream:HEAD_LINES :HEAD_CHARACTERS :TAIL_CHARACTERS",
    "a notebook": "records.course.notebook_file:MAX_NOTEBOOK_BYTES",
    "the values": "records.course.answers:MAX_BYTES",
    "the pictures": "grading.submissions.written:_MAX_PICTURE_BYTES",
    "the other files": "grading.submissions.uploads:EXERCISE_LIMITS.files :EXERCISE_LIMITS.size",
    "an archive of": "grading.submissions.archives:MAX_FILES :MAX_UNPACKED_BYTES :_MAX_DEPTH",
    "a roster": "instructor.gradebook.lms.sheet:_MAX_BYTES",
    "a download": "instructor.gradebook.review.inbox:_MAX_DOWNLOAD_BYTES",
    "a published course": "lessons.copy.origin:_MAX_BYTES",
    "a use that": """practice.project.start.recorder:EXCHANGES_MAX :BODY_MAX
        practice.project.start.search:_DEPTH_MAX""",
    "a project": """grading.submissions.uploads:PROJECT_LIMITS.size :PROJECT_LIMITS.files
        practice.project.runner:COMMAND_S""",
}


def constants(names):
    module = None
    for entry in names.split():
        path, _, name = entry.partition(":")
        module = import_module(f"labkit.{path}") if path else module
        yield attrgetter(name)(module)


def numbers(text):
    for digits, unit in re.findall(rf"(\d+(?:,\d\d\d)*)({'|'.join(reversed(UNITS))})", text):
        yield int(digits.replace(",", "")) * UNITS[unit]


def test_each_row_has_the_values_of_its_constants():
    table = MANUAL.read_text().partition("\n## Limits\n")[2].partition("\n###")[0]
    rows = re.findall(r"(?m)^\| (.*) \| (.*) \|$", table)[1:]
    for (subject, limits), (start, names) in zip(rows, ROWS.items(), strict=True):
        assert subject.startswith(start)
        assert list(numbers(limits)) == list(constants(names)), subject
