"""The lines of a log that `explain` shows."""

import string

import pytest

from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.findings import Report, Section, Subject
from labkit.client.diagnosis.logs import log_excerpt
from labkit.views.connection.findings import findings_html, findings_text

NOISE = "".join(f"step {letter} is done\n" for letter in string.ascii_letters)
MESSAGES = {
    "postgres": (
        '"root" execution of the PostgreSQL server is not permitted.\n'
        "The server must be started under an unprivileged user ID to prevent\n"
        "possible system security compromise.  See the documentation for\n"
        "more information on how to properly start the server.\n"
    ),
    "redis": (
        "*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***\n"
        "Reading the configuration file, at line 3\n"
        ">>> 'maxmemroy \"100mb\"'\n"
        "Bad directive or wrong number of arguments\n"
    ),
    "python": (
        '  File "/app/app.py", line 3, in <module>\n'
        "    import requests\n"
        "ModuleNotFoundError: No module named 'requests'\n"
    ),
}


@pytest.mark.parametrize("before", ["", NOISE, f"error: an old one\n{NOISE}"])
@pytest.mark.parametrize("program", MESSAGES)
def test_a_final_message_of_several_lines_is_shown_whole(program, before):
    lines = tuple(MESSAGES[program].splitlines())
    assert log_excerpt(before + MESSAGES[program])[-len(lines) :] == lines


def test_the_first_error_is_shown_however_much_follows_it():
    later = "".join(f"error: {letter} is gone\n" for letter in string.ascii_letters)
    excerpt = log_excerpt(f"{NOISE}fatal: the disk is full\n{later}")
    assert {"fatal: the disk is full", "…", "error: Z is gone"} <= set(excerpt)
    assert len(excerpt) < 15


PAGE = "".join(f"  -{letter}\tdo not fail on {letter}\n" for letter in string.ascii_letters)
PROSE = "".join(f"See also {letter}.\n" for letter in string.ascii_letters)


@pytest.mark.parametrize("before", ["", NOISE])
@pytest.mark.parametrize(
    ("complaint", "page"),
    [
        ("httpd: invalid option -- 'z'", f"BusyBox v1.35\n\nUsage: httpd [-f]\n\n{PROSE}{PAGE}"),
        ("flag provided but not defined: -z", f"Usage of app:\n{PAGE}"),
        ("Give a port, not 'z'", f"usage: app PORT\nOptions:\n{PAGE}"),
    ],
)
def test_the_complaint_above_a_usage_page_is_shown(before, complaint, page):
    excerpt = log_excerpt(f"{before}{complaint}\n{page}")
    assert complaint in excerpt
    assert not any("do not fail" in line for line in excerpt)


def test_what_fails_after_a_usage_page_is_shown():
    lines = ("Traceback (most recent call last):", *MESSAGES["python"].splitlines())
    assert log_excerpt(f"usage: app\n{PAGE}" + "\n".join(lines))[-4:] == lines


def test_a_stack_trace_keeps_only_its_innermost_call():
    frames = "".join(f"    at {letter} (/app/a.js:1:2)\n" for letter in string.ascii_letters)
    assert log_excerpt(f"    ^\n\nError: no\n{frames}") == ("Error: no", "    at a (/app/a.js:1:2)")


def test_the_same_failure_after_each_restart_is_shown_once():
    log = "".join(f"12:0{run} starting\r\n12:0{run} \x1b[31mfatal\x1b[0m\r\n" for run in range(9))
    assert log_excerpt(log) == ("12:08 starting", "12:08 fatal")


def test_a_long_line_of_json_is_cut_between_its_fields():
    [line] = log_excerpt('{"level":"fatal","msg":"no-settings","trace":"' + "x" * 900 + '"}')
    assert line == '{"level":"fatal","msg":"no-settings" …'


def test_a_logs_lines_stay_text_in_a_page_and_in_a_terminal():
    finding = Subject("container", "web").fault(
        DockerKind.FAILED, "web exited", "docker logs web", output=("<b>a</b>", "\x1b]0;title\x07b")
    )
    report = Report("web", [Section("container web", [finding])])
    assert "&lt;b&gt;a&lt;/b&gt;<br>" in findings_html(report)
    assert "$ docker logs web\n    │ <b>a</b>\n" in findings_text(report)
    assert "\x1b" not in findings_text(report)
