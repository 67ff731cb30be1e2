"""A report for publication names neither its author nor their machine."""

import platform
import pwd
import socket

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.anonymize import Anonymizer


@pytest.fixture
def mask(monkeypatch):
    account = pwd.struct_passwd(("mkurz", "x", 1000, 1000, "Mira Kurz,,,", "", ""))
    monkeypatch.setattr(pwd, "getpwuid", lambda _: account)
    monkeypatch.setattr(socket, "gethostname", lambda: "Pluto-7.physics.example")
    monkeypatch.setattr(platform, "release", lambda: "5.15.153.1-microsoft-standard-WSL2")
    monkeypatch.setenv("HOME", "/net/staff/k42")
    monkeypatch.setenv("https_proxy", "s1234:p%40ss@gateway:3128")
    monkeypatch.setenv("LABKIT_REGISTRY_MIRRORS", "https://one,https://cache2:5000")
    return Anonymizer(LabPaths.from_environment()).mask


@pytest.mark.parametrize(
    ("line", "personal"),
    [
        ("no range for 'mkurz' in /etc/subuid", ["mkurz"]),
        ("\x1b[31mmkurz\x1b[0m owns labkit-mkurz_1", ["mkurz"]),
        ("Author: Mira Kurz <mira@physics.example>", ["Mira", "Kurz", "mira", "physics"]),
        ("OSError: [Errno 13] '/net/staff/k42/.docker/config.json'", ["staff", "k42"]),
        ('"/mnt/c/Users/M. K. Short/AppData" and /home/other/x', ["Short", "other"]),
        ("node pluto-7 (Pluto-7.physics.example) is down", ["luto", "physics"]),
        ("lookup ldap.campus.ac.uk on 192.0.2.53:53 failed.", ["campus", "192.0"]),
        ("via [2001:db8::7]:443, fe80::1%eth0 and 2001:db8:1::/48", ["2001", "fe80"]),
        ("address:2001:db8:0:1:2:3:4:5 is 198.51.100.7.", ["db8", "198"]),
        ("link/ether 00:00:5e:00:53:af", ["5e"]),
        ("ProxyError('http://s1234:p%40ss@gateway:3128')", ["s1234", "40ss", "gateway"]),
        ("gateway refused s1234 with p@ss", ["s1234", "p@ss", "gateway"]),
        ("cannot reach cache2:5000 or https://intranet/v2/", ["cache2", "intranet"]),
    ],
)
def test_personal_data_is_masked_wherever_an_error_quotes_it(mask, line, personal):
    masked = mask(f"before {line} after")
    assert [text for text in personal if text in masked] == []
    assert masked.startswith("before ")
    assert masked.endswith(" after")


@pytest.mark.parametrize(
    "line",
    [
        "Linux-5.15.153.1-microsoft-standard-WSL2-x86_64-with-glibc2.39",
        "12:30:45 https://registry-1.docker.io/v2/ refused 127.0.0.1:8080, [::1] and 0.0.0.0",
        "root cannot read daemon.json, run.sh or labkit/cli/__init__.py",
    ],
)
def test_what_explains_a_failure_is_kept(mask, line):
    assert mask(line) == line
