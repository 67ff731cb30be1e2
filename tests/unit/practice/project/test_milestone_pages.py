"""The page of each milestone, in the poll's names and in those of another application."""

import re
import subprocess

import mistune
import pytest
import tomli_w

from labkit.lessons.outline.project import all_milestone_steps
from labkit.practice.project.milestones import MILESTONES
from labkit.practice.project.pages import course_page, milestone_page
from labkit.records.course.course_directory import builtin_course

NUMBERS = range(1, len(MILESTONES) + 1)
SHOP = {"image": "shop", "service": "api", "port": 3000, "health": "/ready"}
REQUESTS = {"write": "POST /a id={{id}}", "read": "/a"}


def pages_of(directory, description):
    (directory / "labkit.toml").write_text(tomli_w.dumps(SHOP | description))
    return [milestone_page(number, directory) for number in NUMBERS]


def shell_lines(page):
    return "".join(re.findall(r"```sh\n(.*?)```", page, re.DOTALL)).splitlines()


def test_the_course_has_each_milestones_page_and_lists_it():
    overview = (builtin_course() / "notebooks/project.md").read_text("utf-8")
    for step, milestone in zip(all_milestone_steps(), MILESTONES, strict=True):
        page = (builtin_course() / step.path).read_text("utf-8")
        assert page == course_page(step.number), "run: python -m docs.reference milestones"
        assert (step.number, step.title) == (milestone.number, milestone.title)
        assert step.chapter == milestone.chapter
        assert "Press **Check**." in page
        name = step.path.removeprefix("notebooks/")
        assert f"| [{step.number}. {step.title}]({name}) | [{step.chapter}](" in overview


@pytest.mark.parametrize(
    "description", [{}, {"store": "/data", **REQUESTS}, {"store": ["db", "queue"], **REQUESTS}]
)
def test_another_applications_pages_say_nothing_of_the_poll(tmp_path, description):
    for page in pages_of(tmp_path, description):
        assert not re.search(r"(?i)poll|vot(e|ing)|redis|flask|app\.py|\bweb\b|healthz", page)
        assert "``" not in page.replace("```", "")


def test_the_commands_follow_the_description(tmp_path):
    (tmp_path / "deploy").mkdir()
    (tmp_path / "deploy/kustomization.yaml").touch()
    build = {"context": "back end", "dockerfile": "api.Dockerfile", "target": "final"}
    description = {"builds": {"shop": build}, "manifests": "deploy", "namespace": "sales"}
    lines = shell_lines(pages_of(tmp_path, description)[6])
    assert "docker build -t shop:1 -f api.Dockerfile --target final 'back end'" in lines
    assert "kubectl -n sales apply -k deploy" in lines


def test_a_name_stays_text_in_the_page_and_in_the_shell(tmp_path):
    name = "MARK`<b>$(MARK)';|\n```\n#[MARK](x)"
    description = {
        "health": "/" + name.replace("\n", ""),
        "store": f"/{name}",
        "builds": {"shop": {"context": name, "target": name, "args": {name: name}}},
        **dict.fromkeys(("manifests", "chart", "values"), name),
        **REQUESTS,
    }
    parse = mistune.create_markdown(renderer=None, plugins=["table"])

    def kinds(tokens):
        for token in tokens:
            if "MARK" in token.get("raw", ""):
                yield token["type"]
            yield from kinds(token.get("children", ()))

    pages = pages_of(tmp_path, description)
    assert {kind for page in pages for kind in kinds(parse(page))} == {"codespan", "block_code"}
    for line in (line for page in pages for line in shell_lines(page)):
        assert "MARK" not in re.sub(r"'[^']*'|\"'\"", "", line)


def test_no_line_replaces_a_file():
    for line in (line for number in NUMBERS for line in shell_lines(course_page(number))):
        if target := re.search(r"> (\S+)", line):
            assert line.startswith(f"test -e {target[1]} || ")


def test_shipping_changes_nothing_in_a_developers_repository(tmp_path):
    def run(script):
        command = ["sh", "-ec", script]
        return subprocess.check_output(command, cwd=shop, text=True, stderr=subprocess.DEVNULL)

    (shop := tmp_path / "shop").mkdir()
    page = pages_of(shop, {})[12]
    commit = "git -c user.name=A -c user.email=a@b.test commit -q --allow-empty -m"
    run(f"git init -q -b main; {commit} first; git branch containers; {commit} unpushed")
    run("git switch -q containers; git init -q --bare ../real; git remote add production ../real")
    state = "git for-each-ref; git status --short; cat .git/config .git/HEAD; git ls-remote ../real"
    before = run(state)
    run("\n".join(line for line in shell_lines(page) if line.startswith("git ")))
    assert run(state) == before
    assert run("git --git-dir ../shop-lab.git rev-parse main") == run("git rev-parse HEAD")
