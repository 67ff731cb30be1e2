"""A new terminal starts in the current lesson, with the user's own startup files."""

import os
import shutil
import socket
import subprocess
from contextlib import chdir, closing
from dataclasses import replace
from tempfile import TemporaryDirectory
from types import SimpleNamespace

import pexpect
import pytest
from tornado.web import HTTPError

from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import record_last_cell
from labkit.client.lesson_variables import record_variables
from labkit.client.shutdown import take_down
from labkit.commands.lab.client_scripts import write_scripts
from labkit.jupyter.server.lesson_files import describe_workspace
from labkit.jupyter.server.lesson_terminals import start_in_lessons
from labkit.jupyter.server.workloads import lesson_workloads
from labkit.records.labs.labs import all_labs, lab_of

pytestmark = pytest.mark.long


@pytest.fixture
def root(tmp_path, monkeypatch):
    """Return a course whose last cell ran in chapter 05."""
    with TemporaryDirectory(dir="/tmp") as run:
        for name in ("DOCKER_HOST", "ZDOTDIR", "XDG_CONFIG_HOME", "LABKIT_LESSON_LABS"):
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("HOME", str(tmp_path))
        monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "lab"))
        monkeypatch.setenv("LABKIT_RUN", run)
        root = tmp_path / "my course"
        for name in ("notebooks/work-05", "exercises/09", "project"):
            (root / name).mkdir(parents=True)
        lab_of("exercise:09", root / "exercises/09", LabPaths.from_environment())
        lab = lab_of("chapter:05", root / "notebooks", LabPaths.from_environment())
        with chdir(root / "notebooks/work-05"):
            record_last_cell(lab.paths)
        yield root
        for lab in all_labs(LabPaths.from_environment()):
            take_down(lab.paths)


def new_terminal(root, command, **request):
    manager = SimpleNamespace(shell_command=command, create=dict)
    start_in_lessons(
        manager,
        root,
        write_scripts(root.parent / "a b", hides_installed=True, paths=LabPaths.from_environment()),
    )
    return manager.create(**request)


@pytest.mark.parametrize(
    ("cwd", "lab", "expected_lab", "expected_directory"),
    [
        ("", None, "chapter-05", "notebooks/work-05"),
        ("project", None, "own", "project"),
        ("exercises/09", None, "exercise-09", "exercises/09"),
        ("", "exercise-09", "exercise-09", "exercises/09"),
        ("", "own", "own", ""),
    ],
)
def test_a_request_selects_the_lab(root, cwd, lab, expected_lab, expected_directory):
    options = new_terminal(root, ["sh"], cwd=str(root / cwd), lab=lab)
    assert options["extra_env"]["LABKIT_LAB"] == expected_lab
    assert options["cwd"] == str(root / expected_directory)


def test_a_restored_terminal_finds_its_lab_by_its_name(root):
    options = new_terminal(root, ["sh"], name="lesson_exercise_09")
    assert options["extra_env"]["LABKIT_LAB"] == "exercise-09"


def test_the_panel_and_its_terminal_follow_the_tour_into_the_separate_lab(root, monkeypatch):
    monkeypatch.setenv("LABKIT_RUN", f"{os.environ['LABKIT_RUN']}/own")
    tour, separate = root / "tour.ipynb", LabPaths.from_environment().separate
    tour.write_text('{"cells": [], "metadata": {}, "nbformat": 4, "nbformat_minor": 5}')
    assert lesson_workloads(LabPaths.from_environment(), root, tour)["name"] == "own"
    separate.prepare()
    separate.lab_socket.touch()
    workspace = describe_workspace(
        LabPaths.from_environment(),
        root,
        tour,
        lesson_workloads(LabPaths.from_environment(), root, tour)["name"],
    )
    options = new_terminal(root, ["printenv", "LABKIT_RUN"], name=workspace["terminal"])
    environment = os.environ | options["extra_env"]
    shell = subprocess.run(
        options["shell_command"], env=environment, capture_output=True, text=True, check=True
    )
    assert (shell.stdout, shell.stderr) == (f"{separate.run}\n", "")


def test_a_lab_that_does_not_answer_yet_is_busy(root, monkeypatch):
    monkeypatch.setattr("labkit.jupyter.server.workloads._TIMEOUT_S", 0.05)
    paths = LabPaths.from_environment().own
    paths.prepare()
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(paths.lab_socket))
        listener.listen()
        assert (
            lesson_workloads(LabPaths.from_environment(), root, root / "start.md")["state"]
            == "busy"
        )


def test_an_unpacked_image_is_not_among_a_lessons_files(root):
    directory = root / "exercises/09"
    for name in ("root1/bin/sh", "root1/etc/passwd", "shop/etc/shop.conf"):
        (directory / name).parent.mkdir(parents=True)
        (directory / name).touch()
    files = describe_workspace(LabPaths.from_environment(), root, directory / "09.ipynb", "")[
        "files"
    ]
    assert list(files) == ["shop/etc/shop.conf"]


def test_an_unknown_lab_gets_no_terminal(root):
    with pytest.raises(HTTPError, match="there is no lab"):
        new_terminal(root, ["sh"], lab="../x")


@pytest.mark.long
@pytest.mark.clean_home
@pytest.mark.parametrize("command", ["bash", "bash -l", "zsh", "fish", "dash"])
def test_the_prompt_names_the_lab_and_tab_completes(root, command, monkeypatch):
    if not shutil.which(command.split()[0]):
        pytest.skip(f"needs {command}")
    for name in (".bashrc", ".zshrc", ".shrc"):
        (root.parent / name).write_text("PS1='mine> '; PATH=/usr/bin:/bin\n")
    monkeypatch.setenv("WEB_PORT", "mine")
    monkeypatch.setenv("ENV", str(root.parent / ".shrc"))
    fish = root.parent / ".config/fish/config.fish"
    fish.parent.mkdir(parents=True)
    fish.write_text("function fish_prompt; printf 'mine> '; end\n")
    # Otherwise fish parses all manual pages in the background.
    for parent in (".cache", ".local/share"):
        (root.parent / parent / "fish/generated_completions").mkdir(parents=True)
    options = new_terminal(root, command.split())
    program, *args = options["shell_command"]
    environment = os.environ | options["extra_env"] | {"TERM": "dumb"}
    with closing(pexpect.spawn(program, args, cwd=options["cwd"], env=environment)) as terminal:
        terminal.expect_exact("(chapter-05) mine> ")
        if command != "dash":
            for typed, completed in (("docker netw", "ork"), ("kubectl rollo", "ut")):
                terminal.send(f"{typed}\t")
                terminal.expect_exact(completed)
                terminal.sendcontrol("u")
            home = lab_of("chapter:05", root / "notebooks", LabPaths.from_environment()).paths.home
            record_variables(home, {"WEB_PORT": "12 34"})  # a cell runs while the prompt waits
            terminal.sendline('echo "<$WEB_PORT>"')
            terminal.expect_exact("<12 34>")
        terminal.sendline("labkit drill start --help")
        terminal.expect_exact("(practice) mine> ")
        terminal.sendline('echo "<$WEB_PORT>"')
        terminal.expect_exact("<mine>")


@pytest.mark.long
@pytest.mark.clean_home
@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_a_prompt_that_names_the_machine_is_shortened(root, shell):
    if not shutil.which(shell):
        pytest.skip(f"needs {shell}")
    (root.parent / ".bashrc").write_text(r"PS1='\u@\h:\w\$ '")
    (root.parent / ".zshrc").write_text("PS1='%n@%m %~ %# '")
    for parent in (".cache", ".local/share"):
        (root.parent / parent / "fish/generated_completions").mkdir(parents=True)
    options = new_terminal(root, [shell])
    program, *args = options["shell_command"]
    environment = os.environ | options["extra_env"] | {"TERM": "dumb"}
    with closing(pexpect.spawn(program, args, env=environment)) as terminal:
        terminal.expect(r"\(chapter-05\) [$#%>] ")


@pytest.mark.long
@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_a_lesson_sets_aside_what_startup_files_select(root, shell, used_home):
    if not shutil.which(shell):
        pytest.skip(f"needs {shell}")
    host = f"tcp://{used_home.address}"
    for parent in (".cache", ".local/share", ".config"):
        (root.parent / parent / "fish/generated_completions").mkdir(parents=True)
    for name in (".bashrc", ".zshrc", ".config/fish/config.fish"):
        (root.parent / name).write_text(f"export DOCKER_HOST={host}\nalias docker=false\n")
    options = new_terminal(root, [shell])
    program, *args = options["shell_command"]
    environment = os.environ | options["extra_env"] | {"TERM": "dumb"}
    paths = lab_of("chapter:05", root / "notebooks", LabPaths.from_environment()).paths
    env = "labkit env --shell fish {} | source" if shell == "fish" else 'eval "$(labkit env {})"'
    show = 'echo "<$DOCKER_HOST $KUBECONFIG>"'
    with closing(pexpect.spawn(program, args, env=environment)) as terminal:
        terminal.expect_exact("DOCKER_HOST, KUBECONFIG, HELM_KUBEAPISERVER, the Docker context")
        for leave in ("--builtin own", "--unset"):
            terminal.sendline(f"{env.format('--builtin chapter-05')}; docker ps; {show}")
            terminal.expect_exact("CONTAINER ID")
            terminal.expect_exact(f"<unix://{paths.docker_socket} {paths.kubeconfig}>")
            terminal.sendline(f"{env.format(leave)}; {show}")
            terminal.expect_exact(f"<{host} {used_home.variables['KUBECONFIG']}>")


@pytest.mark.release
@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
@pytest.mark.parametrize("is_in_jupyter", [True, False], ids=["JupyterLab", "project shell"])
def test_an_exam_leaves_the_projects_terminal_for_the_practice_lab(root, shell, is_in_jupyter):
    if not shutil.which(shell):
        pytest.skip(f"needs {shell}")
    (root.parent / ".zshrc").touch()
    for parent in (".cache", ".local/share"):
        (root.parent / parent / "fish/generated_completions").mkdir(parents=True)
    scripts = write_scripts(root.parent, hides_installed=False, paths=LabPaths.from_environment())
    environment = os.environ | {"TERM": "dumb", "PATH": f"{scripts}:{os.environ['PATH']}"}
    argv, first_line = [shell], 'eval "$(labkit project shell)"'
    if is_in_jupyter:
        options = new_terminal(root, [shell], name="lesson_project")
        argv, first_line = options["shell_command"], ""
        environment |= options["extra_env"]
    elif shell == "fish":
        first_line = "labkit project shell --shell fish | source"
    own = LabPaths.from_environment()
    show = 'echo "<$LABKIT_HOME $DOCKER_HOST>"'
    with closing(pexpect.spawn(argv[0], argv[1:], env=environment, cwd=root)) as terminal:
        terminal.sendline(first_line)
        terminal.sendline(show)
        terminal.expect_exact(f"<{own.home} unix://{own.docker_socket}>")
        # The exam is refused before it would start a cluster.
        terminal.sendline(f"labkit exam start --minutes 0; {show}")
        terminal.expect_exact("--minutes must be")
        practice = own.lesson("practice")
        terminal.expect_exact(f"<{practice.home} unix://{practice.docker_socket}>")


@pytest.mark.release
@pytest.mark.parametrize("shell", ["bash", "fish"])
def test_the_shell_of_a_row_in_the_personal_lab_reaches_that_lab(root, shell, used_home):
    if not shutil.which(shell):
        pytest.skip(f"needs {shell}")
    for parent in (".cache", ".local/share", ".config"):
        (root.parent / parent / "fish/generated_completions").mkdir(parents=True)
    for name in (".bashrc", ".config/fish/config.fish"):
        (root.parent / name).write_text(f"export DOCKER_HOST=tcp://{used_home.address}\n")
    options = new_terminal(root, [shell], name="lesson_own__1")
    program, *args = options["shell_command"]
    environment = os.environ | options["extra_env"] | {"TERM": "dumb"}
    try:
        with closing(pexpect.spawn(program, args, env=environment)) as terminal:
            terminal.sendline("docker ps")
            terminal.expect_exact("CONTAINER ID")
    finally:
        take_down(LabPaths.from_environment())


def test_a_new_copy_at_the_same_path_shows_its_own_lab(root):
    old = lab_of("chapter:05", root / "notebooks", LabPaths.from_environment())
    new = replace(old, paths=old.own.lesson("chapter-05.2"), copy_id="new")
    new.save()
    new.mark_used()
    assert (
        lesson_workloads(LabPaths.from_environment(), root, root / "notebooks/05-building.ipynb")[
            "name"
        ]
        == new.name
    )
    options = new_terminal(root, ["sh"], cwd=str(root / "notebooks/work-05/app"))
    assert options["extra_env"]["LABKIT_LAB"] == new.name
