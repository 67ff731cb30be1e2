"""Completions and error marks. `‸` is the cursor."""

import random

import pytest

from labkit.host.image.builder.dockerfile.parser import _PARSERS
from labkit.jupyter.editing import dockerfile
from labkit.jupyter.editing.assistant import complete, find_problems

APPLY = "# Task 15.1\n%%kubectl apply -f -\n"
POD = "apiVersion: v1\nkind: Pod\nspec:\n  containers:\n  - name: web\n"
WEB = "services:\n  web:\n    image: nginx\n"
GATEWAY = "apiVersion: gateway.networking.k8s.io/v1\nkind: Gateway\nspec:\n"
COMPLETIONS = [
    ("", "%%writefile a.yaml && kubectl apply -k .\nkind: Dep‸", ["Deployment"]),
    ("", APPLY + "kind: Dep‸", ["Deployment"]),
    ("", APPLY + "apiVersion:‸\nkind: Deployment", [" apps/v1"]),
    ("", APPLY + POD + "    ima‸", ["image: ", "imagePullPolicy: "]),
    ("a.yaml", POD + "    ima‸\n    image: nginx", ["imagePullPolicy: "]),
    ("a.yaml", POD + "    na‸", []),
    ("a.yaml", POD + "  - na‸", ["name: "]),
    ("a.yaml", POD + "  - na‸e: db", ["name"]),
    ("a.yaml", POD + "    ports:\n      con‸", ["- containerPort: "]),
    ("a.yaml", POD + "  restartPolicy: ‸", ["Always", "Never", "OnFailure"]),
    ("a.yaml", POD + "---\nkind: Service\nspec:\n  type: n‸", ["NodePort"]),
    ("a.yaml", POD.replace("\n", "\r\n") + "    tty: t‸", ["true"]),
    ("a.yaml", POD + "    args:\n    - |\n      ima‸", []),
    ("values.yaml", "ser‸", []),
    ("a.yaml", GATEWAY + "  listeners:\n  - tls:\n      cert‸", ["certificateRefs:"]),
    ("a.yml", "ser‸", ["services:"]),
    ("", "%%compose up\n" + WEB + "    restart: n‸", ['"no"']),
    ("", "%%writefile dev.yaml\n" + WEB + "    depends_on:\n      - ‸\n  db:", ["db"]),
    (
        "a.yaml",
        WEB + "    depends_on:\n      db:\n        condition: service_h‸",
        ["service_healthy"],
    ),
    ("", "%%docker build -\nFROM a\nwo‸", ["WORKDIR "]),
    ("web.Dockerfile", "FROM a AS tools\nFROM b\nCOPY --from=‸", ["tools"]),
    ("Dockerfile", "FROM a\nRUN ls \\\n  c‸", []),
]


@pytest.mark.parametrize(("name", "text", "expected"), COMPLETIONS)
def test_what_fits_the_place_is_suggested_with_a_description(name, text, expected):
    suggestions = complete(name, *text.split("‸")).suggestions
    assert [item.text for item in suggestions] == expected
    assert all(item.description for item in suggestions)


@pytest.mark.parametrize("text", ["pri‸", "%%bash\nls‸", "%%kubectl ap‸\nkind: Pod"])
def test_other_text_is_left_alone(text):
    assert complete("", *text.split("‸")) is None


@pytest.mark.parametrize(
    ("name", "text", "line", "words"),
    [
        ("", APPLY + POD + "    imag: nginx", 6, "did you mean 'image'"),
        ("a.yaml", POD + "    image\n\n    tty: true", 6, "must follow a key"),
        ("a.yaml", POD + "    env:\n    - {name: A, value: yes}", 7, "in quotes"),
        ("a.yaml", GATEWAY + "  listener: []", 4, "did you mean 'listeners'"),
        ("a.yaml", "apiVersion: networking.k8s.io/v1beta1\nkind: Ingress", 1, "write apiVersion"),
        ("a.yaml", POD + "  restartPolicy: always", 6, "one of Always"),
        ("a.yaml", POD + "---\napiVersion: v1\nkind: Deployment", 7, "apps/v1"),
        ("a.yaml", WEB + "    port: [80]", 4, "did you mean 'ports'"),
        ("a.yaml", WEB + "\tinit: true", 4, "tab"),
        ("", "%%docker build -\nFROM a\nRNU ls", 2, "did you mean RUN"),
    ],
)
def test_an_error_has_its_line(name, text, line, words):
    (problem,) = find_problems(name, text)
    assert problem.line == line
    assert words in f"{problem.message} {problem.hint}"


@pytest.mark.parametrize(
    "text",
    [
        POD + "    resources: {limits: {cpu: 1, memory: 1Gi}}\n    $patch: delete",
        POD + "    image: {{ .Values.image }}:1",
        POD + "    ____",
        "apiVersion: serving.example.com/v1\nkind: Service\nspec: {template: 1}",
        WEB + "    ports: ['${PORT:-80}:80']\n    depends_on: [elsewhere]",
    ],
)
def test_patches_templates_gaps_and_variables_are_not_errors(text):
    assert find_problems("a.yaml", text) == []


def test_damaged_text_gets_an_answer():
    rng = random.Random(79)
    for name, text, _ in COMPLETIONS * 40:
        position = rng.randrange(len(text))
        before = text[:position] + rng.choice([*"\t\r\n\0:[{&*!?'", "- ", "? [", "\n---\n"])
        result = complete(name, before, text[position:])
        assert result is None or before.endswith(result.prefix)
        assert all(problem.line > 0 for problem in find_problems(name, before + text[position:]))


def test_the_builder_knows_every_instruction_and_flag():
    assert {*dockerfile.INSTRUCTIONS, "MAINTAINER"} == set(_PARSERS)
    for instruction, flags in dockerfile.FLAGS.items():
        for flag in flags:
            problems = find_problems("Dockerfile", f"FROM a\n{instruction} {flag} a b")
            assert "unknown flag" not in str(problems)


@pytest.mark.parametrize("name", [".gitlab-ci.yml", "ci/test.yml"])
def test_the_services_of_a_ci_file_are_not_composes(name):
    assert find_problems(name, "services:\n  - docker:dind\nbuild:\n  script: [make]\n") == []
